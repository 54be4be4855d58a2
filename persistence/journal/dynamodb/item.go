package dynamodb

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/holdfast-go/holdfast/persistence/journal"
)

// Attribute names are short because they are part of an item's size, which determines the price of a write.
const (
	attrPK         = "pk" // partition key: kind and name of the log or row
	attrSK         = "sk" // sort key: position
	attrGeneration = "g"
	attrEpoch      = "e"
	attrActivation = "a"
	attrTime       = "t" // unix nanoseconds
	attrBatch      = "b" // id of the write, by which its writer recognises it
	attrCount      = "n" // events in the item
	attrPacked     = "p" // the events; in the order of a slice: references
	attrCommand    = "c" // command id; key of the command index
	attrHash       = "h"
	attrReply      = "r"
	attrSnapshot   = "s"
	attrSnapSeq    = "q"
	attrSnapAt     = "x" // position of the stream's latest snapshot
	attrForgotten  = "f" // last forgotten event of the stream
	attrUnstripped = "u" // position from which forgotten contents must still be removed
	attrErasing    = "y" // replies before this position must still be erased
	attrPrevious   = "z" // position of the previous item with events
	attrPending    = "o" // slice, until the item is in its order; key of the pending index
	attrDone       = "d" // all items of a piece of a slice's order are marked
	attrOpen       = "j" // the writer may overwrite the item's event
	attrStamp      = "k" // DynamoDB's time of a command record, in unix seconds
	attrOwner      = "w"
	attrVoters     = "m"
	attrVersion    = "v"
)

const (
	indexCommand = "command"
	indexPending = "pending"
)

const (
	// itemLimit is DynamoDB's limit for an item, with attribute names.
	itemLimit = 400 << 10
	// itemOverhead is more than the size of all attributes except key, events, command, reply and snapshot.
	itemOverhead = 1 << 10
	// maxContent is the largest size of the contents of one append.
	maxContent = itemLimit - itemOverhead - journal.MaxStreamID - 3*journal.MaxName - journal.MaxCommandID
)

type attributes = map[string]types.AttributeValue

// escapeType encodes a type for a key, so that its keys differ from those of other types, and from the
// store's own kinds, which begin with '%' and a lower-case letter.
func escapeType(t string) string {
	return strings.NewReplacer("%", "%25", "/", "%2F").Replace(t)
}

func unescapeType(t string) string {
	return strings.NewReplacer("%2F", "/", "%25", "%").Replace(t)
}

func streamKey(s journal.Stream) string { return escapeType(s.Type) + "/" + s.ID }

// streamID returns the id in a key of streamKey, for a known type.
func streamID(pk, entityType string) (string, error) {
	id, ok := strings.CutPrefix(pk, escapeType(entityType)+"/")
	if !ok {
		return "", fmt.Errorf("key %q is not of entity type %q", pk, entityType)
	}
	return id, nil
}

func fenceKey(s journal.Shard) string {
	return "%fence/" + escapeType(s.Type) + "/" + strconv.Itoa(s.Index)
}

func claimKey(cluster string) string { return "%claim/" + cluster }

// sweepKey is the key of the position up to which the expired replies of a stream were removed.
func sweepKey(stream string) string { return "%swept/" + stream }

func sliceName(s journal.Slice) string { return escapeType(s.Type) + "/" + strconv.Itoa(s.Index) }

// orderKey is the key of one part of a slice's order.
func orderKey(s journal.Slice, part uint64) string {
	if part == 0 {
		return "%order/" + sliceName(s)
	}
	return "%order/" + sliceName(s) + "/" + strconv.FormatUint(part, 10)
}

func str(v string) types.AttributeValue { return &types.AttributeValueMemberS{Value: v} }

func num(v uint64) types.AttributeValue {
	return &types.AttributeValueMemberN{Value: strconv.FormatUint(v, 10)}
}

// bin returns an empty value for nil, which the SDK would encode as null.
func bin(v []byte) types.AttributeValue {
	if v == nil {
		v = []byte{}
	}
	return &types.AttributeValueMemberB{Value: v}
}

func pos(p position) types.AttributeValue { return &types.AttributeValueMemberN{Value: p.number()} }

func key(pk string, at position) attributes { return attributes{attrPK: str(pk), attrSK: pos(at)} }

// head is what a writer needs to know about the last item of a log. It does not change after the item was
// written, except for open and writtenBy, because later updates only remove or overwrite contents.
type head struct {
	at    position
	count uint64
	token journal.Token
	// forgotten is the last forgotten event, zero for none. Contents from strip up to it must still be
	// removed, or had to be when this item was written.
	forgotten uint64
	strip     position
	// erasing is used with strip: replies before it must be erased, zero for none.
	erasing position
	// snapAt is the position of the latest snapshot, zero for none.
	snapAt position
	// previous is the position of the previous item with events.
	previous position
	// open is set if the item may be overwritten. writtenBy is then its last write, if this store made it.
	open      bool
	writtenBy batchID
}

// lastSeq is the number of the stream's last event.
func (h *head) lastSeq() uint64 {
	if h == nil {
		return 0
	}
	return h.at.seq + h.count - 1
}

// nextPosition is the position for the next item.
func (h *head) nextPosition() position {
	if h == nil {
		return origin()
	}
	return h.at.after(h.count)
}

// successor returns a head for the next item, without contents.
func (h *head) successor(token journal.Token) *head {
	n := &head{at: h.nextPosition(), token: token}
	if h != nil {
		n.forgotten, n.strip, n.erasing, n.snapAt, n.previous = h.forgotten, h.strip, h.erasing, h.snapAt, h.previous
		if h.count > 0 {
			n.previous = h.at
		}
	}
	return n
}

// stripStart returns the position from which contents must be removed after events up to forgotten are
// forgotten, zero for none. Items that were forgotten earlier are already empty.
func (h *head) stripStart(forgotten uint64) position {
	switch {
	case forgotten == 0:
		return position{}
	case h == nil || h.forgotten == 0:
		return origin()
	case !h.strip.isZero():
		return h.strip
	}
	return position{seq: h.forgotten + 1}
}

// headProjection has the attributes of a head.
const headProjection = "sk, g, e, a, n, f, u, x, y, z, j"

func (h *head) attributes(pk string) attributes {
	m := key(pk, h.at)
	putToken(m, h.token)
	m[attrCount] = num(h.count)
	if h.forgotten > 0 {
		m[attrForgotten] = num(h.forgotten)
	}
	if !h.strip.isZero() {
		m[attrUnstripped] = pos(h.strip)
	}
	if !h.erasing.isZero() {
		m[attrErasing] = pos(h.erasing)
	}
	if !h.snapAt.isZero() {
		m[attrSnapAt] = pos(h.snapAt)
	}
	if !h.previous.isZero() {
		m[attrPrevious] = pos(h.previous)
	}
	if h.open {
		m[attrOpen] = num(1)
	}
	return m
}

func putToken(m attributes, t journal.Token) {
	m[attrGeneration], m[attrEpoch], m[attrActivation] = num(t.Generation), num(t.Epoch), num(t.Activation)
}

// reader reads attributes of an item, and keeps the first error: an attribute that is missing or has another
// type.
type reader struct {
	m   attributes
	err error
}

func (r *reader) fail(name, what string) {
	if r.err == nil {
		r.err = fmt.Errorf("attribute %q %s", name, what)
	}
}

func (r *reader) has(name string) bool { return r.m[name] != nil }

func (r *reader) text(name string) string {
	if v, ok := r.m[name].(*types.AttributeValueMemberS); ok {
		return v.Value
	}
	r.fail(name, "is not a string")
	return ""
}

func (r *reader) number(name string) string {
	if v, ok := r.m[name].(*types.AttributeValueMemberN); ok {
		return v.Value
	}
	r.fail(name, "is not a number")
	return "0"
}

func (r *reader) uint(name string) uint64 {
	n, err := strconv.ParseUint(r.number(name), 10, 64)
	if err != nil {
		r.fail(name, "is not a natural number")
	}
	return n
}

func (r *reader) uintOr0(name string) uint64 {
	if !r.has(name) {
		return 0
	}
	return r.uint(name)
}

func (r *reader) position(name string) position {
	p, err := parsePosition(r.number(name))
	if err != nil {
		r.fail(name, "is not a position")
	}
	return p
}

func (r *reader) positionOr0(name string) position {
	if !r.has(name) {
		return position{}
	}
	return r.position(name)
}

func (r *reader) binary(name string) []byte {
	if v, ok := r.m[name].(*types.AttributeValueMemberB); ok {
		return v.Value
	}
	r.fail(name, "is not binary")
	return nil
}

func (r *reader) time() time.Time {
	n, err := strconv.ParseInt(r.number(attrTime), 10, 64)
	if err != nil {
		r.fail(attrTime, "is not a time")
	}
	return time.Unix(0, n)
}

func (r *reader) token() journal.Token {
	return journal.Token{Generation: r.uint(attrGeneration), Epoch: r.uint(attrEpoch), Activation: r.uint(attrActivation)}
}

func decodeHead(m attributes) (*head, error) {
	r := &reader{m: m}
	h := &head{
		at: r.position(attrSK), count: r.uint(attrCount), token: r.token(),
		forgotten: r.uintOr0(attrForgotten), strip: r.positionOr0(attrUnstripped), erasing: r.positionOr0(attrErasing),
		snapAt: r.positionOr0(attrSnapAt), previous: r.positionOr0(attrPrevious), open: r.has(attrOpen),
	}
	if r.err == nil && h.at.seq == 0 {
		r.err = errors.New("sort key is below the first position")
	}
	return h, r.err
}

// decodeEvents returns the events of an item, none if they were removed.
func decodeEvents(m attributes) ([]journal.Recorded, error) {
	r := &reader{m: m}
	count := r.uint(attrCount)
	if r.err != nil || count == 0 || !r.has(attrPacked) {
		return nil, r.err
	}

	at, token, when, packed := r.position(attrSK), r.token(), r.time(), r.binary(attrPacked)
	if r.err != nil {
		return nil, r.err
	}
	events, err := unpackEvents(packed, count)
	if err != nil {
		return nil, err
	}

	out := make([]journal.Recorded, len(events))
	for i, e := range events {
		out[i] = journal.Recorded{Event: e, Seq: at.seq + uint64(i), Token: token, Time: when}
	}
	return out, nil
}

func decodeCommand(m attributes) (journal.Command, error) {
	r := &reader{m: m}
	c := journal.Command{ID: r.text(attrCommand), Reply: r.binary(attrReply), Time: r.time()}
	hash := r.binary(attrHash)
	c.Seq = r.position(attrSK).seq + r.uint(attrCount) - 1
	if r.err == nil && copy(c.Hash[:], hash) != len(c.Hash) {
		r.err = fmt.Errorf("hash of %d bytes", len(hash))
	}
	return c, r.err
}
