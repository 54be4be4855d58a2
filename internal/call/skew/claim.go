package skew

import (
	"slices"
	"strings"
)

// A Claim states that a caller knows all fields of its protobuf message, except the listed fields. It is "*",
// followed by a space and a path for each exception, as in "* #2 #3.7". The empty Claim covers no field. It comes from
// callers without Config.StrictRequests, and with requests that are not protobuf.
type Claim string

// maxClaim is the maximum length of a Claim in bytes. A message with more exceptions gets the empty Claim.
const maxClaim = 512

// claimExcept returns the Claim that covers all fields except the given ones.
func claimExcept(paths []string) Claim {
	if len(paths) == 0 {
		return "*"
	}

	c := Claim("* " + strings.Join(paths, " "))
	if len(c) > maxClaim {
		return ""
	}
	return c
}

// covers reports whether the caller knows a field.
func (c Claim) covers(path string) bool {
	exceptions, ok := strings.CutPrefix(string(c), "*")
	return ok && !slices.ContainsFunc(strings.Fields(exceptions), func(e string) bool {
		return path == e || strings.HasPrefix(path, e+".")
	})
}

// Steps is the request that starts a transaction.
type Steps interface {
	// SetClaims sets the Claim of each step to the result of claim, which gets the step's index in
	// sharding.Transaction.Steps and its encoded request.
	SetClaims(claim func(index int, raw []byte) Claim)
}
