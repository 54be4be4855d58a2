package deployfiles_test

import (
	"os"
	"slices"
	"testing"

	"github.com/holdfast-go/holdfast/ecslab/template"
)

// Faults=true alone enables everything that 'holdfast fault' needs, and nothing is enabled by default.
func TestFaultsParameter(t *testing.T) {
	_, text := render(t, shop())
	chat, err := os.ReadFile("../../../deploy/ecs/chat.yaml")
	if err != nil {
		t.Fatal(err)
	}

	for name, source := range map[string]string{"generated": text["ecs/service.yaml"], "chat": string(chat)} {
		for _, want := range []bool{false, true} {
			parameters := map[string]string{"Image": "shop:1", "Vpc": "vpc-1", "Subnets": "subnet-1"}
			if want {
				parameters["Faults"] = "true"
			}
			s, err := template.Load([]byte(source), template.Input{Parameters: parameters})
			if err != nil {
				t.Fatal(err)
			}

			c := s.Container()
			for setting, got := range map[string]bool{
				"fault injection": bool(s.Task.EnableFaultInjection),
				"ECS Exec":        bool(s.Service.EnableExecuteCommand),
				"init process":    bool(c.LinuxParameters.InitProcessEnabled),
				"writable root":   !bool(c.ReadonlyRootFilesystem),
				"role":            s.Allows("ssmmessages:OpenDataChannel"),
				"tag":             s.Service.Tags["holdfast-chaos"] == "allow",
				"variable":        slices.Contains(c.Environment, struct{ Name, Value string }{"HOLDFAST_ALLOW_FAULTS", "true"}),
			} {
				if got != want {
					t.Errorf("%s, %s: got %v, want %v", name, setting, got, want)
				}
			}
		}
	}
}
