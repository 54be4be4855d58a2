package skew

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
)

// A Claim states that a caller knows all fields of its protobuf message, except the listed fields. It is "*",
// followed by a space and a path for each exception, as in "* #2 #3.7". The empty Claim covers no field. It comes
// with most requests that are not protobuf. See also [ClaimFor].
//
// A JSON request has a Claim only if its type writes members that it does not read. That Claim is "-", followed by a
// space and a quoted path for each of them, as in `- "login.hasPassword"`.
//
// A JSON request of a type without its own JSON methods has another Claim if it sets pointer fields. That Claim is "+",
// followed by a line for each of their paths.
type Claim string

// maxClaim is the maximum length of a Claim in bytes. A request with more exceptions gets the empty Claim.
const maxClaim = 512

// ClaimFor returns the Claim that covers all fields of a message. It contains a digest of the message's fields instead of
// an exception, so an owner that computes the same Claim knows all fields, and need not check the request.
func ClaimFor(message codec.Descriptor) Claim {
	return Claim("* =" + strconv.FormatUint(codec.FieldsDigest(message), 36))
}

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

// claimUnread returns the Claim for a JSON request with members that its caller does not read either.
func claimUnread(paths []string) Claim {
	if len(paths) == 0 {
		return ""
	}

	c := Claim("-")
	for _, path := range paths {
		c += Claim(" " + strconv.Quote(path))
	}
	if len(c) > maxClaim {
		return ""
	}
	return c
}

// claimOptionals returns the Claim for a JSON request that sets pointer fields. It lists as many as fit.
func claimOptionals(paths []string) (c Claim) {
	for _, path := range paths {
		if len(c)+len(path)+2 <= maxClaim {
			c = cmp.Or(c, "+") + Claim("\n"+path)
		}
	}
	return c
}

// optionals returns the sorted paths of the pointer fields that the caller has set.
func (c Claim) optionals() []string {
	list, ok := strings.CutPrefix(string(c), "+\n")
	if !ok {
		return nil
	}
	return slices.Sorted(strings.SplitSeq(list, "\n"))
}

// HasOptionals reports whether the Claim lists pointer fields.
func (c Claim) HasOptionals() bool { return strings.HasPrefix(string(c), "+") }

// IsForMessage reports whether the Claim belongs to a protobuf encoding.
func (c Claim) IsForMessage() bool { return strings.HasPrefix(string(c), "*") }

// listsUnread reports whether the caller writes a JSON member without reading it.
func (c Claim) listsUnread(path string) bool {
	return strings.Contains(string(c), " "+strconv.Quote(path))
}

// covers reports whether the caller knows a protobuf field.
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
