// Package remote has the settings of the connections between nodes.
package remote

import "github.com/holdfast-go/holdfast/internal/remote"

// TLS is the type of holdfast.Config.TLS.
type TLS = remote.TLS
