package awsapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/aws/smithy-go"
)

func TestErrorsNameTheRemedy(t *testing.T) {
	api := func(code string) error {
		return fmt.Errorf("operation error: %w", &smithy.GenericAPIError{Code: code, Message: "no"})
	}
	tests := []struct {
		name string
		err  error
		want string
	}{
		{"access denied", api("AccessDeniedException"), "add ecs:ListTasks to the policy"},
		{"unauthorized", api("UnauthorizedOperation"), "add ecs:ListTasks to the policy"},
		{"clock", api("RequestTimeTooSkewed"), "clock"},
		{"signature", api("InvalidSignatureException"), "clock"},
		{"throttled", api("ThrottlingException"), "more slowly"},
		{"other", api("ClusterNotFoundException"), "ClusterNotFoundException"},
		{"no credentials", errors.New("get identity: get credentials: failed to refresh cached credentials, no EC2 IMDS role found"), "give the task a role"},
		{"hangs", context.DeadlineExceeded, "VPC endpoint"},
		{"network", errors.New("connection refused"), "connection refused"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := Explain(tt.err, "ecs:ListTasks")
			if !errors.Is(got, tt.err) || !strings.Contains(got.Error(), tt.want) || !strings.HasPrefix(got.Error(), "ecs:ListTasks: ") {
				t.Errorf("got %v, want the cause, the action and %q", got, tt.want)
			}
		})
	}

	if Explain(nil, "x") != nil {
		t.Error("nil: got an error")
	}
}

func TestRegionIsRequired(t *testing.T) {
	for _, name := range []string{"AWS_REGION", "AWS_DEFAULT_REGION", "AWS_PROFILE", "ECS_CONTAINER_METADATA_URI_V4"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONFIG_FILE", t.TempDir()+"/none")
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	if _, err := Load(t.Context(), ""); !errors.Is(err, ErrNoRegion) {
		t.Errorf("got %v, want ErrNoRegion", err)
	}
	cfg, err := Load(t.Context(), "eu-west-1")
	if err != nil || cfg.Region != "eu-west-1" {
		t.Errorf("got %q, %v", cfg.Region, err)
	}

	agent := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `{"TaskARN":"arn:aws:ecs:eu-north-1:111122223333:task/bank/158d1c80"}`)
	}))
	defer agent.Close()
	t.Setenv("ECS_CONTAINER_METADATA_URI_V4", agent.URL)
	if cfg, err := Load(t.Context(), ""); err != nil || cfg.Region != "eu-north-1" {
		t.Errorf("in a task: got %q, %v; want the region of its ARN", cfg.Region, err)
	}
}
