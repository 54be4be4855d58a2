// Package kubeapi asks the API server of the Kubernetes cluster that this process runs
// in, with the token of its pod. It reads the few fields that Holdfast needs, and says
// what to do when the server refuses.
//
// client-go would do this too, but it adds 46 modules and 20 MB to a program that sends
// two kinds of GET.
//
// # Failure handling
//
//   - The token and the certificate of the server are read again when their files change,
//     because Kubernetes replaces both (TestRotatedTokenIsUsed).
//   - A refusal for lack of rights names the missing RBAC rule (TestRefusalsNameTheRemedy).
//   - After 429 the server is left alone for as long as it asks (TestBusyServerIsNotAbandoned).
//   - A list whose snapshot has expired between two pages is read again
//     (TestExpiredListIsReadAgain).
package kubeapi
