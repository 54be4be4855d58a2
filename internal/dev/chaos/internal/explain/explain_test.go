package explain

import (
	"testing"
	"time"

	"github.com/anishathalye/porcupine"
)

// history has answered deposits in turn, with others beside them that were not answered.
func history(answered, unanswered int) []Operation {
	var all []Operation
	for i := range unanswered {
		all = append(all, Operation{Call: 0, Return: Never, Delta: int64(1000 + i)})
	}
	for i := range answered {
		all = append(all, Operation{Call: time.Duration(2 * i), Return: time.Duration(2*i + 1), Delta: 1, Seq: uint64(i + 1), Balance: int64(i + 1)})
	}
	return all
}

func TestUnansweredCommandsOnlyFillGaps(t *testing.T) {
	all := history(300, 30) // more than 2^30 orders if each could be anywhere
	if got := Search(all, 1<<40, 0); got != porcupine.Ok {
		t.Errorf("none has run: got %v, want %v", got, porcupine.Ok)
	}
	for i := range all[100:] { // the 8th of them has run before the answers from here on
		all[100+i].Seq++
		all[100+i].Balance += all[7].Delta
	}
	if got := Search(all, 1<<40, 0); got != porcupine.Ok {
		t.Errorf("one has run: got %v, want %v", got, porcupine.Ok)
	}
	all[200].Balance++
	if got := Search(all, 1<<40, 0); got != porcupine.Illegal {
		t.Errorf("a balance that nothing explains: got %v, want %v", got, porcupine.Illegal)
	}
}

func TestInsufficientFundsMustMatchBalance(t *testing.T) {
	deposit := Operation{Call: 0, Return: 1, Delta: 5, Seq: 1, Balance: 5}
	for _, tt := range []struct {
		delta int64
		want  porcupine.CheckResult
	}{{-6, porcupine.Ok}, {-5, porcupine.Illegal}, {95, porcupine.Illegal}, {96, porcupine.Ok}} {
		refused := Operation{Call: 2, Return: 3, Delta: tt.delta, Refusal: Money}
		if got := Search([]Operation{deposit, refused}, 100, 0); got != tt.want {
			t.Errorf("%d on a balance of 5: got %v, want %v", tt.delta, got, tt.want)
		}
	}
}
