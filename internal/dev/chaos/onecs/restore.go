package onecs

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/aws/arn"
	"github.com/aws/aws-sdk-go-v2/service/ecs"
)

// restorePercentages reverts the change of the deployment configuration by Deploy, if there is one.
func (t *Target) restorePercentages(ctx context.Context) error {
	if !t.reconfigured.Load() {
		return nil
	}

	_, err := t.update(ctx, &ecs.UpdateServiceInput{DeploymentConfiguration: t.service.DeploymentConfiguration})
	t.reconfigured.Store(err != nil)
	return err
}

// restoreDefinition starts the rollback of [Config.Update], if it is needed. ECS completes it without this process.
func (t *Target) restoreDefinition(ctx context.Context) error {
	if !t.updated.Load() {
		return nil
	}

	_, err := t.update(ctx, &ecs.UpdateServiceInput{TaskDefinition: t.service.TaskDefinition})
	t.updated.Store(err != nil)
	return err
}

// RestoreCommands returns shell commands that restore the service's original settings. A program can print them if it
// must exit before [Target.Heal] has succeeded. The commands are harmless if the settings are unchanged.
func (t *Target) RestoreCommands() []string {
	update := "aws ecs update-service"
	if name, err := arn.Parse(aws.ToString(t.service.ServiceArn)); err == nil {
		update += " --region " + name.Region
	}
	update += fmt.Sprintf(" --cluster %s --service %s", t.cfg.Cluster, t.cfg.Service)

	commands := []string{fmt.Sprintf("%s --desired-count %d", update, t.service.DesiredCount)}
	if t.updated.Load() {
		commands[0] += " --task-definition " + aws.ToString(t.service.TaskDefinition)
	}
	if !t.reconfigured.Load() {
		return commands
	}

	// The command has the whole configuration, so that it cannot reset the circuit breaker or the alarms.
	var fields any
	text, _ := json.Marshal(t.service.DeploymentConfiguration) // the value was decoded from JSON
	_ = json.Unmarshal(text, &fields)
	text, _ = json.Marshal(convertForCLI(fields))
	return append(commands, fmt.Sprintf("%s --deployment-configuration '%s'", update, strings.ReplaceAll(string(text), "'", `'\''`)))
}

// convertForCLI converts the field names of the Go SDK for the aws command, and omits unset fields.
func convertForCLI(value any) any {
	switch v := value.(type) {
	case []any:
		for i := range v {
			v[i] = convertForCLI(v[i])
		}
	case map[string]any:
		fields := map[string]any{}
		for name, field := range v {
			if field != nil && field != "" {
				fields[strings.ToLower(name[:1])+name[1:]] = convertForCLI(field)
			}
		}
		return fields
	}
	return value
}
