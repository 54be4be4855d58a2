package jsondiff

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"strings"

	"github.com/holdfast-go/holdfast/internal/encoding/jsontype"
)

// maxOmitted limits the result of OmittedFields, in bytes.
const maxOmitted = 2 << 10

// OmittedFields returns the names of the fields that a type has, but that the JSON text of one of its values omits. The
// result is an object whose members are null, which [Compare] treats as empty. It is nil if the text has no
// structs, has members that the type lacks, or omits too many fields.
func OmittedFields(text []byte, typ reflect.Type) json.RawMessage {
	if bytes.IndexByte(text, '{') < 0 {
		return nil
	}
	v, ok := parse(text)
	if !ok {
		return nil
	}
	o := omissions{names: value{kind: object}}
	o.find(&v, typ)
	names := o.names.append(nil, nil)
	if !o.structs || o.unknown || len(names) > maxOmitted {
		return nil
	}
	return names
}

// omissions collects the result of OmittedFields.
type omissions struct {
	names            value
	structs, unknown bool
}

func (o *omissions) find(v *value, typ reflect.Type) {
	typ = derefType(typ)
	in, fields := elemType(typ), fieldsOf(typ)
	for i := range v.items {
		o.find(&v.items[i], in)
	}

	for i := range v.members {
		of := in
		if fields != nil {
			of = fields.typeOf(v.members[i].name)
			o.unknown = o.unknown || of == nil
		}
		o.find(&v.members[i].value, of)
	}

	if v.kind != object || typ == nil || typ.Kind() != reflect.Struct {
		return
	}
	// A struct that encodes itself may omit fields too.
	for _, f := range jsontype.Fields(typ) {
		o.structs = true
		if v.find(f.Name) == nil && o.names.find(f.Name) == nil {
			o.names.add(f.Name, "null")
		}
	}
}

// NotOmitted returns the fields of d.Absent that the type of the stored value did not have, according to its
// [OmittedFields]. If omitted is nil, it returns all of them.
func (d *Difference) NotOmitted(omitted json.RawMessage) []string {
	names, _ := parse(omitted)
	return slices.DeleteFunc(slices.Clone(d.Absent), func(path string) bool {
		return slices.ContainsFunc(names.members, func(m member) bool { return strings.HasSuffix(fold("."+path), fold("."+m.name)) })
	})
}
