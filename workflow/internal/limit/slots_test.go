package limit

import (
	"errors"
	"slices"
	"strconv"
	"testing"
)

func TestSlotsAreTakenInOrder(t *testing.T) {
	var s slots
	take := func(step string) (held bool) {
		next, held, err := s.take(Request{Ticket: step, Token: step + "-attempt"}, 1, len(s.Queue))
		if err != nil {
			t.Fatal(err)
		}
		s = next
		return held
	}
	if got := []bool{take("a"), take("b"), take("c"), take("a")}; !slices.Equal(got, []bool{true, false, false, true}) {
		t.Fatalf("got %v, want the only slot to stay with the first step", got)
	}

	s = s.without(func(id string) bool { return id == "a-attempt" })
	if got := []bool{take("c"), take("b")}; !slices.Equal(got, []bool{false, true}) {
		t.Errorf("got %v for the third and the second step, want only the second to get the slot", got)
	}
}

func TestFullQueueRejectsOnlyNewSteps(t *testing.T) {
	s := slots{Held: []string{"holder"}}
	for i := range MaxQueue {
		s.Queue = append(s.Queue, strconv.Itoa(i))
	}
	if _, _, err := s.take(Request{Ticket: "new"}, 1, MaxQueue); !errors.Is(err, ErrQueueFull) {
		t.Errorf("new step: got %v, want ErrQueueFull", err)
	}
	if _, _, err := s.take(Request{Ticket: "7"}, 1, MaxQueue); err != nil {
		t.Errorf("queued step: got %v, want no error", err)
	}
}
