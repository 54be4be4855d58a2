package deployfiles

import (
	"fmt"
	"regexp"
	"strings"
)

// Setting is a required setting of the program. A setting with an environment variable is deployed as a
// secret, because the program does not declare which values are confidential.
type Setting struct {
	// Env is the environment variable, or empty if there is none.
	Env string
	// Flag is the long flag with its dashes, or empty if there is none.
	Flag string
}

// SettingsFile holds the values of the settings for Kubernetes. The path is relative to Config.Dir.
const SettingsFile = "kubernetes/secrets/settings.env"

// Key returns the name of the setting in [SettingsFile].
func (s Setting) Key() string {
	if s.Env != "" {
		return s.Env
	}
	return "FLAG_" + strings.ToUpper(strings.Join(words(s.Flag), "_"))
}

// Parameter returns the name of the setting's parameter in the ECS template.
func (s Setting) Parameter() string {
	parts := words(strings.ToLower(s.Key()))
	for i, w := range parts {
		parts[i] = strings.ToUpper(w[:1]) + w[1:]
	}
	return "Setting" + strings.Join(parts, "")
}

func words(name string) []string { return regexp.MustCompile(`[A-Za-z0-9]+`).FindAllString(name, -1) }

// Listed returns the settings that the files list. It omits those whose names are not plain text in
// the files, or would get the same parameter as an earlier one.
func (c Config) Listed() []Setting {
	var listed []Setting
	taken := map[string]bool{}
	for _, s := range c.Required {
		if plain := matches(`[A-Za-z_]\w*`, s.Env) || (s.Env == "" && matches(`--\w[\w.-]*`, s.Flag)); plain && !taken[s.Parameter()] {
			listed, taken[s.Parameter()] = append(listed, s), true
		}
	}
	return listed
}

// settingsFile returns the initial content of SettingsFile. Its lines are comments, so that no pod
// starts with an empty value.
func settingsFile(settings []Setting) File {
	var text strings.Builder
	text.WriteString("# The required settings of the program. Remove the # before each name, and add its value without quotes.\n")
	for _, s := range settings {
		fmt.Fprintf(&text, "#%s=\n", s.Key())
	}
	return File{Path: SettingsFile, Text: text.String(), Mode: 0o600, Keep: true}
}

// withSettings adds the program's required settings to the text of a source file.
func (c Config) withSettings(source, text string) string {
	settings := c.Listed()
	if len(settings) == 0 {
		return text
	}
	switch source {
	case "kubernetes/kustomization.yaml":
		return strings.Replace(text, "generatorOptions:\n", "  - name: "+c.Name+"-settings\n    envs: [secrets/settings.env]\ngeneratorOptions:\n", 1)
	case "kubernetes/bank.yaml":
		return podWithSettings(text, c.Name+"-settings", settings)
	case "ecs/service.yaml":
		return taskWithSettings(text, settings)
	}
	return text
}

func podWithSettings(text, secret string, settings []Setting) string {
	var args, env strings.Builder
	for _, s := range settings {
		fmt.Fprintf(&env, "            - {name: %q, valueFrom: {secretKeyRef: {name: %s, key: %[1]q}}}\n", s.Key(), secret)
		if s.Env == "" {
			fmt.Fprintf(&args, `, "%s=$(%s)"`, s.Flag, s.Key())
		}
	}
	return strings.Replace(text, "args: [serve]\n          env:\n", "args: [serve"+args.String()+"]\n          env:\n"+env.String(), 1)
}

// secretPermission is the statement that lets ECS read the secret of a parameter. It omits the JSON key that may follow the ARN.
const secretPermission = `              - Effect: Allow
                Action: secretsmanager:GetSecretValue
                Resource: !Join
                  - ":"
                  - - !Sub arn:${AWS::Partition}:secretsmanager
                    - !Select [3, !Split [":", !Ref %[1]s]]
                    - !Select [4, !Split [":", !Ref %[1]s]]
                    - secret
                    - !Select [6, !Split [":", !Ref %[1]s]]
`

// taskWithSettings adds a parameter for each setting. ECS cannot put a secret on the command line, so
// the parameter of a setting without a variable is its value.
func taskWithSettings(text string, settings []Setting) string {
	const (
		conditions = "\nConditions:\n"
		essential  = "          Essential: true\n"
		secrets    = "          Secrets:\n"
		permission = "parameter/${NewCluster}\n"
	)
	var parameters, args, references, permissions strings.Builder
	for _, s := range settings {
		p := s.Parameter()
		fmt.Fprintf(&parameters, "  %s:\n    Type: String\n", p)
		if s.Env == "" {
			fmt.Fprintf(&parameters, "    Description: Value of the flag %s, which is visible in the task definition\n", s.Flag)
			fmt.Fprintf(&args, `, !Sub "%s=${%s}"`, s.Flag, p)
			continue
		}
		fmt.Fprintf(&parameters, "    AllowedPattern: arn:[a-z-]+:secretsmanager:.+\n    ConstraintDescription: the ARN of a secret\n"+
			"    Description: ARN of a Secrets Manager secret with the value of %s\n", s.Env)
		fmt.Fprintf(&references, "            - {Name: %q, ValueFrom: !Ref %s}\n", s.Env, p)
		fmt.Fprintf(&permissions, secretPermission, p)
	}

	command := ""
	if args.Len() > 0 {
		command = "          Command: [serve" + args.String() + "]\n"
	}
	return strings.NewReplacer(
		conditions, parameters.String()+conditions,
		essential, essential+command,
		secrets, secrets+references.String(),
		permission, permission+permissions.String(),
	).Replace(text)
}
