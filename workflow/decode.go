package workflow

import (
	"reflect"
	"time"

	"github.com/holdfast-go/holdfast/internal/encoding/jsondiff"
	"github.com/holdfast-go/holdfast/workflow/internal/history"
)

// decode decodes a value that was stored at a time in Unix milliseconds. A renamed field is an error, so that
// it does not silently become zero.
func (x *execution) decode(v history.Value, into any, at int64) error {
	if err := x.b.codec.Unmarshal(v.Data(), into); err != nil || x.old(at) {
		return err
	}
	return jsondiff.Check(v.Data(), reflect.ValueOf(into).Elem().Interface(), x.b.codec.Marshal)
}

// old reports whether a value is so old that missing fields are new, and not renamed.
func (x *execution) old(at int64) bool {
	return x.b.now().Sub(time.UnixMilli(at)) >= jsondiff.RenamedWithin
}
