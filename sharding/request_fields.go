package sharding

import (
	"errors"
	"strings"

	"github.com/holdfast-go/holdfast/internal/call/skew"
	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
)

// An owner returns a request that has an unknown field like a call to an unknown method, so the call waits for the next
// owner; see unsupportedCalls and package skew. The check costs nothing if the caller and the owner have the same type.

// envelope is embedded under an unexported name.
type envelope = skew.Envelope //nolint:unused // it is only embedded

// programRequest returns the part of a request that the program has declared.
func (m *MethodDef) programRequest(raw []byte, request any) skew.Request {
	q := skew.Request{Raw: raw, Value: request, Decode: m.DecodeRequest, Encode: m.EncodeRequest}
	if m.message != nil && isDefault(m.codec) {
		q.Message = m.message
	}
	q.Plain = m.message == nil && m.symmetric && isDefault(m.codec)
	return skew.Open(m, q)
}

// hasProgramRequests reports whether the program determines the fields of a method's requests. Holdfast's own methods
// must ignore unknown fields, so that a later release of Holdfast can add some.
func (r *region) hasProgramRequests(m *MethodDef) bool {
	if r.hasEnvelope {
		return skew.HasEnvelope(m)
	}
	return m.requests != nil && !strings.HasPrefix(m.Name, "holdfast.")
}

// claimFields returns the claim for an encoded request of this node.
func (r *Regions) claimFields(m *MethodDef, raw []byte, request any) skew.Claim {
	if isDefault(m.codec) && !skew.HasEnvelope(m) {
		switch {
		case m.message == nil && m.symmetric && (!m.hasOptionals || !r.mixedPrograms.Load()):
			return ""
		case m.message != nil && !r.mixedPrograms.Load():
			// The fields of a newer client are not listed. If another program joins while the call waits, it may
			// return the call needlessly, but it cannot lose a field.
			return m.wholeClaim
		}
	}

	q := m.programRequest(raw, request)
	return q.Claim()
}

// claimStepFields adds the claims to first, which is the request that starts the transaction.
func (r *Regions) claimStepFields(t *Transaction, first any) {
	if steps, ok := first.(skew.Steps); ok {
		steps.SetClaims(func(i int, raw []byte) skew.Claim {
			step := t.Steps[i]
			if step.Method.message == nil {
				return r.claimFields(step.Method, raw, step.Request)
			}

			// The owner of a step always checks a message, so the fields of a newer client must be listed.
			q := step.Method.programRequest(raw, step.Request)
			return q.Claim()
		})
	}
}

// decodePeerRequest decodes a request from another node, and rejects its unknown fields. It runs user code, so no lock may
// be held.
func (r *region) decodePeerRequest(m *MethodDef, raw, claim []byte) (any, error) {
	if !r.hasProgramRequests(m) {
		return guardDecode(m.DecodeRequest, raw)
	}

	var complete bool
	request, err := guardDecode(func(raw []byte) (v any, err error) {
		v, complete, err = m.decodeFields(raw)
		return v, err
	}, raw)
	if jsondiff.IsMisfit(err) { // the method's other requests may leave the unknown fields empty, so they must not wait
		err = skew.Mark(err, skew.ErrUnknownField)
	}
	if err != nil {
		return request, err
	}

	sameType := (complete && m.symmetric) || (len(claim) > 0 && string(claim) == string(m.wholeClaim))
	if sameType && !r.hasEnvelope {
		return request, nil
	}
	q := m.programRequest(raw, request)
	return request, q.Check(skew.Claim(claim))
}

// isFromOtherVersion reports whether an error of decodePeerRequest means that another version of the program could
// run the request.
func isFromOtherVersion(err error) bool {
	return err != nil && (jsondiff.IsMisfit(err) || errors.Is(err, skew.ErrUnknownField))
}
