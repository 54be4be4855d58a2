// Package remote has the settings of the connections between nodes.
package remote

import "crypto/tls"

// TLS configures encryption and authentication of the connections between nodes. Set
// either the file paths or Server and Client. If Server and Client are set, the files are
// not used.
//
// The files can be replaced while the node runs. When a connection is opened, the node
// checks them for changes, at most once a second. If a new key pair or CA bundle is
// incomplete, the node logs a warning and keeps using the previous one. Existing
// connections are not affected.
//
// To rotate the CA, complete each step on all nodes before the next:
//
//  1. Install a bundle with both the old and the new CA.
//  2. Install certificates signed by the new CA.
//  3. Install a bundle with only the new CA.
type TLS struct {
	// Server and Client are complete configurations for the accepting and the dialing
	// side.
	Server, Client *tls.Config
	// CertFile and KeyFile are the paths of this node's certificate and key, in PEM
	// format. The node presents the certificate both when it accepts and when it opens a
	// connection, so the certificate must be valid for server and client authentication.
	CertFile, KeyFile string
	// CAFile is a PEM file with the trusted CA certificates. Every node's
	// certificate must be signed by one of them. Both sides verify each other
	// (mutual TLS).
	CAFile string
	// ServerName is a name that the certificate of every node contains. Defaults to the
	// host part of the dialed address.
	ServerName string
}
