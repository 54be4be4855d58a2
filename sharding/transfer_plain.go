package sharding

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"

	"github.com/holdfast-go/holdfast/internal/encoding/codec"
	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/internal/encoding/roundtrip"
)

// A plain entity travels as the format (1), its state, and the outcomes of its
// last commands, the oldest first:
//
//	state     length as uvarint, encoded
//	outcomes  for each: 1 for a reply, 2 for a refusal; hash of method and request;
//	          id, name of the method, and the encoded reply, or code and text of
//	          the refusal, each with its length as uvarint before it
const (
	plainFormat    byte = 1
	outcomeReply   byte = 1
	outcomeRefusal byte = 2
)

// transferProblem returns why the type's state cannot be sent to another node, nil if it can.
func (t *Type[S]) transferProblem() error {
	if t.Handoff != HandoffTransfer || t.Codec != nil {
		return nil
	}
	return codec.LosesFields("state", reflect.TypeFor[S]())
}

// exportsAfterStop reverses the order of Carrier, so that the next owner does not receive data that OnStop has
// already flushed.
func (*plain[S]) exportsAfterStop() {}

// Export implements Carrier.
func (p *plain[S]) Export(context.Context) ([]byte, error) {
	if p.broken {
		return nil, errors.New("OnStop has panicked, so the state may be inconsistent")
	}
	state, err := roundtrip.For[S]().Encode(customCodec(CodecOf(&p.typ.Settings)), p.state, roundtrip.Stored)
	if err != nil {
		return nil, fmt.Errorf("state: %w", err)
	}
	b := appendPart([]byte{plainFormat}, state)
	if p.recent == nil {
		return b, nil
	}
	for i := range p.recent.order {
		id := p.recent.order[(p.recent.next+i)%len(p.recent.order)]
		o, ok := p.recent.outcomes[id]
		if !ok {
			continue
		}
		if b, err = appendOutcome(b, id, o); err != nil {
			return nil, err
		}
	}
	return b, nil
}

func appendPart[T string | []byte](b []byte, part T) []byte {
	return append(binary.AppendUvarint(b, uint64(len(part))), part...)
}

func appendOutcome(b []byte, id string, o outcome) ([]byte, error) {
	if r, refused := AsRefusal(o.err); refused {
		b = append(append(b, outcomeRefusal), o.hash[:]...)
		return appendPart(appendPart(appendPart(b, id), r.Code), r.Text), nil
	}
	reply, err := o.unread, error(nil)
	if reply == nil && o.err != nil {
		return nil, o.err
	}
	if reply == nil {
		reply, err = o.method.EncodeReply(o.reply)
	}
	if err != nil {
		return nil, fmt.Errorf("reply of method %q to command %q: %w", o.method.Name, id, err)
	}
	b = append(append(b, outcomeReply), o.hash[:]...)
	return appendPart(appendPart(appendPart(b, id), o.method.Name), reply), nil
}

// Resume implements Carrier.
func (p *plain[S]) Resume(_ context.Context, a *Activation, b []byte) (used bool, err error) {
	state, outcomes, err := cutPlain(b)
	if err != nil {
		return false, nil //nolint:nilerr // the entity then starts empty
	}
	c := CodecOf(&p.typ.Settings)
	if err := c.Unmarshal(state, &p.state); err != nil {
		return false, nil //nolint:nilerr // the same
	}
	if err := jsondiff.Check(state, p.state, c.Marshal); err != nil {
		return false, nil //nolint:nilerr // half of a state is worse than none
	}
	for _, o := range outcomes {
		out := outcome{hash: o.hash}
		if o.kind == outcomeRefusal {
			out.err = &Refusal{Code: o.first, Text: string(o.second)}
		} else {
			if out.method = p.typ.methods[o.first]; out.method == nil {
				continue // a repeat of it is refused here anyway
			}
			out.reply, err = out.method.DecodeReply(o.second)
			if jsondiff.IsMisfit(err) {
				out.reply, out.unread = nil, o.second
				out.err, err = Errorf(Failed, "command %q has run, but its recorded reply cannot be read: %w", o.id, err), nil
			}
			if err != nil {
				return false, nil //nolint:nilerr // the same
			}
		}
		if p.recent == nil {
			p.recent = &recentCommands{outcomes: map[string]outcome{}}
		}
		p.recent.add(o.id, out)
	}
	p.id = a.ID
	return true, nil
}

// cutOutcome is a decoded outcome.
type cutOutcome struct {
	kind   byte
	hash   [sha256.Size]byte
	id     string
	first  string // the method, or the refusal's code
	second []byte // the reply, or the refusal's text
}

var errPlain = errors.New("the transferred entity is malformed")

// cutPlain decodes what Export has encoded.
func cutPlain(b []byte) (state []byte, outcomes []cutOutcome, err error) {
	if len(b) == 0 || b[0] != plainFormat {
		return nil, nil, errPlain
	}
	state, b, err = cutPart(b[1:])
	for err == nil && len(b) > 0 {
		var o cutOutcome
		if o.kind = b[0]; o.kind != outcomeReply && o.kind != outcomeRefusal || len(b) < 1+len(o.hash) {
			return nil, nil, errPlain
		}
		copy(o.hash[:], b[1:])
		b = b[1+len(o.hash):]
		var parts [3][]byte
		for i := range parts {
			if parts[i], b, err = cutPart(b); err != nil {
				return nil, nil, err
			}
		}
		o.id, o.first, o.second = string(parts[0]), string(parts[1]), parts[2]
		if len(outcomes) == len(recentCommands{}.order) {
			return nil, nil, errPlain
		}
		outcomes = append(outcomes, o)
	}
	return state, outcomes, err
}

func cutPart(b []byte) (part, rest []byte, err error) {
	n, used := binary.Uvarint(b)
	if used <= 0 || n > uint64(len(b)-used) {
		return nil, nil, errPlain
	}
	return b[used : used+int(n)], b[used+int(n):], nil
}
