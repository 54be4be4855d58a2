// Package kubeapi is a minimal client of the Kubernetes API that authenticates with the pod's token. It decodes only
// the fields that Holdfast needs, and its errors include a remedy.
//
// client-go would do this too, but it adds 46 modules and 20 MB to a program that sends
// two kinds of GET.
//
// # Failure handling
//
//   - The token and the certificate of the server are read again when their files change,
//     because Kubernetes replaces both (TestRotatedTokenIsUsed).
//   - A permission error identifies the missing RBAC rule (TestRefusalsNameTheRemedy).
//   - After status 429, the client waits for the requested time (TestBusyServerIsNotAbandoned).
//   - A list whose snapshot has expired between two pages is read again
//     (TestExpiredListIsReadAgain).
package kubeapi
