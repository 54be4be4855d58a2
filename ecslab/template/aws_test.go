package template

import (
	"os"
	"strings"
	"testing"
)

func loadService(t *testing.T, edit func(text string) string, parameters map[string]string) *Stack {
	t.Helper()
	text, err := os.ReadFile("../../deploy/ecs/service.yaml")
	if err != nil {
		t.Fatal(err)
	}
	parameters["Image"], parameters["Vpc"], parameters["Subnets"] = "bank:1", "vpc-1", "subnet-1"
	s, err := Load([]byte(edit(string(text))), Input{Parameters: parameters})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Nodes use the revision as their version, so it must grow with each update.
func TestRevisionNeedsFamily(t *testing.T) {
	for removed, want := range map[string]int{"": 2, "      Family: !Ref AWS::StackName\n": 1} {
		task := loadService(t, func(text string) string { return strings.Replace(text, removed, "", 1) }, map[string]string{}).Task
		first, _ := task.Version(1)
		if second, revision := task.Version(2); revision != want || (first == second) != (want == 2) {
			t.Errorf("without %q: got the revision %d of %s after %s, want %d", removed, revision, second, first, want)
		}
	}
}

func TestPolicyOmitsKeyOfSecret(t *testing.T) {
	const secret = "arn:aws:secretsmanager:eu-west-1:123456789012:secret:bank-AbCdEf"
	asTaskRole := func(text string) string {
		return strings.Replace(text, "TaskRoleArn: !GetAtt TaskRole.Arn", "TaskRoleArn: !GetAtt ExecutionRole.Arn", 1)
	}
	for _, reference := range []string{secret, secret + ":token::"} {
		s := loadService(t, asTaskRole, map[string]string{"ManagementToken": reference})
		if !s.Role.Allows("secretsmanager:GetSecretValue", secret) {
			t.Errorf("with %s, ECS cannot read the secret: %v", reference, s.Role)
		}
	}
}
