// Package page serves the teller's web page at "/".
package page
