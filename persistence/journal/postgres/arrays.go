package postgres

import (
	"encoding/binary"

	"github.com/jackc/pgx/v5/pgtype"
)

// array is a parameter of a statement: an array in PostgreSQL's binary format. The driver encodes slices by
// reflection and allocates for each element, which would take a third of the committer's time.
//
//	head:     1 dimension, no NULL, type of the elements, their number, first index 1
//	element:  length, bytes
type array struct {
	data  []byte
	count uint32
}

// arrayHead is the size of an array's head.
const arrayHead = 20

// param is an array with a type.
type param interface {
	// reset makes the array empty. It must be called before the first element is added.
	reset()
	// encode returns the array. It is valid until reset.
	encode() []byte
}

func (a *array) reset() { a.data, a.count = append(a.data[:0], make([]byte, arrayHead)...), 0 }

// beginElement adds the length of an element, whose bytes the caller appends.
func (a *array) beginElement(size int) []byte {
	a.count++
	return binary.BigEndian.AppendUint32(a.data, uint32(size))
}

// withHeader returns the array with the head for a type of elements.
func (a *array) withHeader(oid uint32) []byte {
	for i, v := range [...]uint32{1, 0, oid, a.count, 1} {
		binary.BigEndian.PutUint32(a.data[4*i:], v)
	}
	return a.data
}

type (
	texts  struct{ array }
	byteas struct{ array }
	int2s  struct{ array }
	int4s  struct{ array }
	int8s  struct{ array }
)

func (a *texts) add(v string)  { a.data = append(a.beginElement(len(v)), v...) }
func (a *byteas) add(v []byte) { a.data = append(a.beginElement(len(v)), v...) }
func (a *int2s) add(v int)     { a.data = binary.BigEndian.AppendUint16(a.beginElement(2), uint16(v)) }

func (a *int4s) add(v int)    { a.data = binary.BigEndian.AppendUint32(a.beginElement(4), uint32(v)) }
func (a *int8s) add(v uint64) { a.data = binary.BigEndian.AppendUint64(a.beginElement(8), v) }

func (a *texts) encode() []byte  { return a.withHeader(pgtype.TextOID) }
func (a *byteas) encode() []byte { return a.withHeader(pgtype.ByteaOID) }
func (a *int2s) encode() []byte  { return a.withHeader(pgtype.Int2OID) }
func (a *int4s) encode() []byte  { return a.withHeader(pgtype.Int4OID) }
func (a *int8s) encode() []byte  { return a.withHeader(pgtype.Int8OID) }
