// Package walletpb is the generated code of the wallet service.
package walletpb
