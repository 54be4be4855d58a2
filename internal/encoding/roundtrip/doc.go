// Package roundtrip makes sure that a value is the same after it has been encoded
// and decoded. Every value that Holdfast sends or stores passes through it.
//
//	data, err := roundtrip.For[Order]().Encode(codec, order, roundtrip.Message)
//
// Encode returns an [*Error] that identifies the field if decoding would fail or
// produce a different value. Callers then reject the operation before it has an
// effect. Code on the same node receives a copy in the decoded form rather than
// the original, so it sees exactly what code on another node would see.
//
// # Permitted differences
//
// A decoded value may differ from the original in these ways only:
//
//   - A time.Time keeps its instant and offset, but loses its monotonic reading and
//     the name of its zone. An offset also loses its seconds.
//   - An empty slice or map may become nil, except in stored values. A nil slice or
//     map behind a pointer becomes empty.
//   - A pointer to any other value that is encoded as null becomes nil.
//   - A value that the option omitzero omits becomes zero.
//   - An empty json.Number becomes "0".
//   - A field whose tag is "-" becomes zero.
//   - In an interface, a number becomes a float64 if no digit is lost, a list
//     becomes []any, and a map becomes map[string]any.
//   - A type with its own encoding becomes whatever its methods make of it. This
//     excludes an integer that is encoded as a name and decoded as another integer,
//     unless it is zero. It also excludes an unmarshaling method that changes the value
//     again in each round trip, or that fills a field from members which are not encoded.
//
// [Reply] and [Snapshot] adjust these rules.
//
// # Cost
//
// Each type is analyzed once. With the default codec, a plain type is checked by
// inspecting the value and copied by reflection. Plain types consist of booleans,
// numbers, strings and times in structs, arrays, slices, maps and pointers. A plain
// type without slices, maps or pointers is flat, and needs no copy. All other
// values are decoded and compared with the original.
package roundtrip
