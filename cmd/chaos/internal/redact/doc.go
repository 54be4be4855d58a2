// Package redact removes credentials from the text of reports. It recognizes the values that it was given, the user
// information of URLs, JSON Web Tokens, and fields with names such as "password".
package redact
