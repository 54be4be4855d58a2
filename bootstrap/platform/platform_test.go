package platform

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/cluster/member"
)

const taskID = "158d1c8083dd49d6b527399fd6414f5c"

func TestAddressRequiresAwsvpc(t *testing.T) {
	v4, v6 := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")
	tests := []struct {
		name  string
		task  Task
		want  netip.Addr
		fails string
	}{
		{"IPv4", Task{NetworkMode: "awsvpc", IPv4: v4, IPv6: v6}, v4, ""},
		{"IPv6 only", Task{NetworkMode: "awsvpc", IPv6: v6}, v6, ""},
		{"bridge", Task{NetworkMode: "bridge", IPv4: v4}, netip.Addr{}, "use awsvpc"},
		{"none", Task{NetworkMode: "awsvpc", Container: "bank"}, netip.Addr{}, `container "bank"`},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got, err := tt.task.Addr()
			if got != tt.want || (err != nil) != (tt.fails != "") || (err != nil && !strings.Contains(err.Error(), tt.fails)) {
				t.Errorf("got %v, %v, want %v, %q", got, err, tt.want, tt.fails)
			}
		})
	}
}

func TestNodeIDIdentifiesTask(t *testing.T) {
	id := Task{ID: taskID}.NodeID("00ff")
	if got, ok := TaskID(id); !ok || got != taskID {
		t.Errorf("%s: got %q, %v, want %q", id, got, ok, taskID)
	}
	for _, id := range []member.NodeID{"", "3653f79435335375", taskID, taskID + ".", "x." + taskID} {
		if got, ok := TaskID(id); ok {
			t.Errorf("%q: got task %q, want none", id, got)
		}
	}
}
