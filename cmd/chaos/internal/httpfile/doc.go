// Package httpfile reads requests in the .http format of VS Code's REST Client.
//
// A [File] describes the requests of one client. Each [Session] evaluates the file's variables once, and builds the
// requests in order, so that they can use values from earlier responses. Syntax that the package does not implement is
// rejected with its line number, because ignoring it would test something other than what the author has intended.
//
// A File keeps the values of its shared variables, so each run needs its own. It is safe for concurrent use, but a Session is not.
package httpfile
