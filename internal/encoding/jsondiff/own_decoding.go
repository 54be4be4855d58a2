package jsondiff

import (
	"bytes"
	"encoding/json"
	"reflect"
)

// maxProbes limits how often a stored value is decoded to find out which members its type reads.
const maxProbes = 64

// ownDecoding is a stored value whose type has an UnmarshalJSON method. That method may read members that the type does
// not write, such as the old name of a field.
type ownDecoding struct {
	stored *value
	typ    reflect.Type
	// whole is the result of rewrite for the complete value, or nil if that result is not reproducible.
	whole  []byte
	probes int
	// read has the members that are known to be read, so that the items of a list need only one probe.
	read map[memberOf]bool
}

// memberOf identifies a member by its name and the type of its object.
type memberOf struct {
	typ  reflect.Type
	name string
}

// reads reports whether removing m, a member of an object with the type parent within o.stored, changes the decoded
// value. It returns false if o is nil.
func (o *ownDecoding) reads(parent reflect.Type, m *member) bool {
	if o == nil {
		return false
	}
	if o.read == nil {
		o.read = map[memberOf]bool{}
		if whole := o.rewrite(o.stored.text); bytes.Equal(whole, o.rewrite(o.stored.text)) {
			o.whole = whole
		}
	}

	key := memberOf{parent, m.name}
	if !o.read[key] && o.whole != nil && o.probes < maxProbes {
		o.probes++
		m.field = 1
		o.read[key] = !bytes.Equal(o.whole, o.rewrite(o.stored.append(nil, []bool{true})))
		m.field = 0
	}
	return o.read[key]
}

// rewrite decodes JSON and encodes the result. It returns nil if that fails.
func (o *ownDecoding) rewrite(text []byte) []byte {
	defer func() { _ = recover() }() // the type may rely on the missing member
	v := reflect.New(o.typ).Interface()
	if json.Unmarshal(text, v) != nil {
		return nil
	}
	written, _ := json.Marshal(v)
	return written
}
