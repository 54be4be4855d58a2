package jsondiff

import (
	"encoding/json"
	"reflect"
	"slices"
	"strings"
	"testing"
)

type (
	placeV1 struct {
		City  string
		Notes map[string]itemV1
		Zip   string `json:"zip,omitempty"`
	}
	personV1 struct {
		Name  string
		Place placeV1
		Lines []itemV1
	}
)

// roundTrip is what a program with the type V writes after it has read a text.
func roundTrip[V any](t *testing.T, stored string) (V, []byte) {
	t.Helper()
	var v V
	if err := json.Unmarshal([]byte(stored), &v); err != nil {
		t.Fatal(err)
	}
	return v, text(t, v)
}

func TestUnknownFieldsAreWrittenBack(t *testing.T) {
	const stored = `{"Name":"anna","Age":12345678901234567890,"Place":{"City":"Ulm","Land":"D","Notes":{"a":{"Name":"x","New":1},"b":{"Name":"y","New":2}}},"Lines":[]}`
	v, written := roundTrip[personV1](t, stored)
	d, ok := Compare([]byte(stored), written, reflect.TypeFor[personV1]())
	if want := []string{"Age", "Place.Land", "Place.Notes.a.New", "Place.Notes.b.New"}; !ok || !slices.Equal(d.Unknown, want) || len(d.InList)+len(d.New) > 0 {
		t.Fatalf("got %+v %v, want %q to be unknown", d, ok, want)
	}

	v.Name = "ben"
	delete(v.Place.Notes, "b")
	v.Place.Notes["c"] = itemV1{"z"}
	want := `{"Name":"ben","Place":{"City":"Ulm","Notes":{"a":{"Name":"x","New":1},"c":{"Name":"z"}},"Land":"D"},"Lines":[],"Age":12345678901234567890}`
	if got := string(d.Rest.Into(text(t, v))); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}

	v.Place.Notes["b"] = itemV1{"another"}
	if got := string(d.Rest.Into(text(t, v))); strings.Contains(got, `"New":2`) {
		t.Errorf("got %s, want nothing of the entry that was deleted", got)
	}
}

func TestUnknownMembersInsideAListAreNamed(t *testing.T) {
	const stored = `{"Name":"anna","Place":{"City":"","Notes":null},"Lines":[{"Name":"x"},{"Name":"y","New":1}]}`
	_, written := roundTrip[personV1](t, stored)
	d, _ := Compare([]byte(stored), written, reflect.TypeFor[personV1]())
	if !slices.Equal(d.InList, []string{"Lines.New"}) || !slices.Equal(d.Unknown, d.InList) {
		t.Errorf("got %+v, want Lines.New", d)
	}
}

func TestUnstoredFieldsAreReported(t *testing.T) {
	const stored = `{"name":"anna","Place":{"City":"","Notes":null,"Town":"Ulm"}}`
	_, written := roundTrip[personV1](t, stored)
	d, _ := Compare([]byte(stored), written, reflect.TypeFor[personV1]())
	if !slices.Equal(d.Unknown, []string{"Place.Town"}) || !slices.Equal(d.New, []string{"Lines"}) || !slices.Equal(d.MaybeNew, []string{"Place.zip"}) {
		t.Errorf("got %+v, want Place.Town to be unknown, Lines to be new, and Place.zip maybe; a name in other letters is the same", d)
	}
}

func TestOmittedFieldIsKnown(t *testing.T) {
	const stored = `{"City":"","Notes":null,"zip":""}`
	_, written := roundTrip[placeV1](t, stored)
	if d, ok := Compare([]byte(stored), written, reflect.TypeFor[placeV1]()); !ok || d.Rest != nil || len(d.Unknown) > 0 {
		t.Errorf("got %+v %v, want no difference that matters", d, ok)
	}
}
