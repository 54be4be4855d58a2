package provenance

import (
	"slices"
	"strconv"
	"testing"
)

func TestSetKeepsLowestSeq(t *testing.T) {
	var s Set
	s.Add(Source{Entity, "person", "eve", 5}, Source{Entity, "person", "eve", 3}, Source{Entity, "person", "eve", 4})
	if got, want := Decode(Encode(s.Sources())), []Source{{Entity, "person", "eve", 3}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestFullSetIsUntracked(t *testing.T) {
	var s Set
	for i := range 3 * maxSources {
		s.Add(Source{Kind: Entity, Type: "person", ID: strconv.Itoa(i)})
	}
	if got := s.Sources(); len(got) != maxSources+1 || got[maxSources].Kind != Untracked {
		t.Errorf("got %d sources ending in %v, want %d and one untracked source", len(got), got[len(got)-1], maxSources)
	}
}

func TestInvalidEncodingIsUntracked(t *testing.T) {
	if got := Decode([]byte("[{")); len(got) != 1 || got[0].Kind != Untracked {
		t.Errorf("got %v, want one untracked source", got)
	}
}
