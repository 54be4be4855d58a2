package jsondiff

import (
	"fmt"
	"strings"
	"testing"
)

// Lookups in a large object use an index. With a scan, comparing two objects would
// be quadratic in the number of members.
func TestLargeObjectIsIndexed(t *testing.T) {
	var members []string
	for i := range 100 {
		members = append(members, fmt.Sprintf(`"Key%d":%d`, i, i))
	}
	v, _ := parse([]byte("{" + strings.Join(members, ",") + "}"))
	v.find("Key0")
	v.add("late", "100")
	for name, want := range map[string]string{"Key7": "7", "KEY99": "99", "late": "100"} {
		if got := v.find(name); got == nil || string(got.text) != want {
			t.Errorf("%s: got %v, want %s", name, got, want)
		}
	}
	if v.find("Key100") != nil || v.findExact("KEY99") != nil || v.index == nil || v.index.indexed != len(v.members) {
		t.Errorf("found a missing member, or the index is incomplete: %+v", v.index)
	}
}
