package kubeapi

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"os"
)

// StatusError is a refusal of the API server.
type StatusError struct {
	// Code of the HTTP answer.
	Code int `json:"-"`
	// Message and Reason as the server gives them.
	Message string `json:"message"`
	Reason  string `json:"reason"`

	what object
}

// Error adds the remedy to the message.
func (e *StatusError) Error() string {
	text := fmt.Sprintf("%s: %s", e.what, e.Message)
	if r := e.remedy(); r != "" {
		text += " (" + r + ")"
	}
	return text
}

func (e *StatusError) remedy() string {
	switch e.Code {
	case http.StatusForbidden:
		return fmt.Sprintf("add this rule to a Role in namespace %s that is bound to the pod's service account: {apiGroups: [%q], resources: [%q], verbs: [%q]}",
			e.what.namespace, e.what.group, e.what.resource, e.what.verb())
	case http.StatusUnauthorized:
		return "the pod's token was rejected: if its service account was recreated, replace the pod"
	case http.StatusTooManyRequests:
		return "the server is busy; it is asked again more slowly"
	}
	return ""
}

// Final reports whether the server refused a request that it will refuse again.
func Final(err error) bool {
	s, ok := errors.AsType[*StatusError](err)
	return ok && s.Code >= 400 && s.Code < 500 && s.Code != http.StatusTooManyRequests
}

// hasStatusCode reports whether err is a StatusError with the given code.
func hasStatusCode(err error, code int) bool {
	s, ok := errors.AsType[*StatusError](err)
	return ok && s.Code == code
}

// withConnectionRemedy adds the remedy to an error of the connection.
func withConnectionRemedy(err error) error {
	_, authority := errors.AsType[x509.UnknownAuthorityError](err)
	_, name := errors.AsType[x509.HostnameError](err)
	_, other := errors.AsType[*tls.CertificateVerificationError](err)
	switch {
	case authority, name, other:
		return fmt.Errorf("%w (does ca.crt of the service account belong to this cluster?)", err)
	case errors.Is(err, context.DeadlineExceeded), os.IsTimeout(err):
		return fmt.Errorf("%w (no answer: does a NetworkPolicy let the pod reach the API server?)", err)
	}
	return err
}
