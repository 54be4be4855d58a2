package deployfiles_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/app/internal/deployfiles"
	"github.com/holdfast-go/holdfast/ecslab/template"
)

func shopWithSettings() deployfiles.Config {
	c := shop()
	c.Required = []deployfiles.Setting{{Env: "BANK_KEY", Flag: "--key"}, {Flag: "--bank-url"}, {Env: "a: b"}, {Env: "BANK__KEY"}, {}}
	return c
}

func TestSettingsWithUnusableNamesAreOmitted(t *testing.T) {
	if c := shopWithSettings(); !slices.Equal(c.Listed(), c.Required[:2]) {
		t.Errorf("got %v, want the first two settings", c.Listed())
	}
}

func TestPodReadsSettingsFromSecret(t *testing.T) {
	files, text := render(t, shopWithSettings())
	for _, want := range [][2]string{
		{"kubernetes/shop.yaml", `- {name: "BANK_KEY", valueFrom: {secretKeyRef: {name: shop-settings, key: "BANK_KEY"}}}`},
		{"kubernetes/shop.yaml", `args: [serve, "--bank-url=$(FLAG_BANK_URL)"]`},
		{"kubernetes/kustomization.yaml", "  - name: shop-settings\n    envs: [secrets/settings.env]\n"},
		{"kubernetes/secrets/settings.env", "\n#BANK_KEY=\n#FLAG_BANK_URL=\n"},
		{"kubernetes/secrets/.gitignore", "settings.env\n"},
	} {
		if !strings.Contains(text[want[0]], want[1]) {
			t.Errorf("%s lacks %q", want[0], want[1])
		}
	}
	if !slices.ContainsFunc(files, func(f deployfiles.File) bool { return f.Path == deployfiles.SettingsFile && f.Keep && f.Mode == 0o600 }) {
		t.Error("want the values in a private file that is never replaced")
	}
}

func TestTaskReadsSettingsFromParameters(t *testing.T) {
	const arn = "arn:aws:secretsmanager:eu-central-1:123456789012:secret:key"
	_, text := render(t, shopWithSettings())
	stack, err := template.Load([]byte(text["ecs/service.yaml"]), template.Input{Parameters: map[string]string{
		"Image": "i", "Vpc": "vpc-1", "Subnets": "subnet-1", "SettingBankKey": arn, "SettingFlagBankUrl": "http://bank",
	}})
	if err != nil {
		t.Fatal(err)
	}
	c := stack.Container()
	if !slices.Equal(c.Command, []string{"serve", "--bank-url=http://bank"}) || c.Secrets[0].Name != "BANK_KEY" || c.Secrets[0].ValueFrom != arn {
		t.Errorf("got the command %q and the secrets %v, want both settings", c.Command, c.Secrets)
	}
	if !strings.Contains(text["ecs/service.yaml"], `!Select [6, !Split [":", !Ref SettingBankKey]]`) {
		t.Error("the execution role may not read the secret")
	}
}

func TestUpRequiresSettingsBeforeItCreatesAnything(t *testing.T) {
	dir, bin := filepath.Join(t.TempDir(), shop().Dir), t.TempDir()
	files, _ := render(t, shopWithSettings())
	if _, err := deployfiles.Write(dir, files, false); err != nil {
		t.Fatal(err)
	}
	// An account without stacks, in which every change fails.
	aws := "#!/bin/sh\ncase \"$*\" in\n*get-caller-identity*) echo 123456789012 ;;\n*describe-stacks*) echo 'Stack does not exist' >&2; exit 254 ;;\n*) exit 1 ;;\nesac\n"
	if _, err := deployfiles.Write(bin, []deployfiles.File{{Path: "aws", Text: aws, Mode: 0o755}}, false); err != nil {
		t.Fatal(err)
	}
	up := exec.CommandContext(t.Context(), filepath.Join(dir, "ecs/up"), "shop", "SettingFlagBankUrl=http://bank")
	up.Env = append(up.Environ(), "AWS_REGION=eu-central-1", "PATH="+bin+":"+os.Getenv("PATH"))
	if out, _ := up.CombinedOutput(); !strings.Contains(string(out), "add SettingBankKey=") && !strings.Contains(string(out), "bash 4 or newer is required") {
		t.Errorf("got %q, want the missing parameter", out)
	}
}

// The running image may reject a new flag, but it accepts a new value.
func TestUpReplacesImageForNewSetting(t *testing.T) {
	dir, bin := filepath.Join(t.TempDir(), shop().Dir), t.TempDir()
	files, _ := render(t, shopWithSettings())
	aws := `#!/bin/sh
case "$*" in
*get-caller-identity*) echo 123456789012 ;;
*describe-stacks*) printf 'status\t\tCREATE_COMPLETE\n'; printf 'parameter\t%s\tvalue\n' $PARAMETERS ;;
configure*) ;;
*) echo None ;;
esac
`
	_, err := deployfiles.Write(dir, files, false)
	if err == nil {
		_, err = deployfiles.Write(bin, []deployfiles.File{{Path: "aws", Text: aws, Mode: 0o755}}, false)
	}
	if err != nil {
		t.Fatal(err)
	}

	for parameters, want := range map[string]string{
		"Image SettingBankKey SettingFlagBankUrl": "the current image",
		"Image SettingBankKey":                    "image shop:",
		"Image":                                   "add SettingBankKey=",
	} {
		up := exec.CommandContext(t.Context(), filepath.Join(dir, "ecs/up"), "shop", "SettingFlagBankUrl=http://bank", "--dry-run")
		up.Env = append(up.Environ(), "AWS_REGION=eu-central-1", "PATH="+bin+":"+os.Getenv("PATH"), "PARAMETERS="+parameters)
		if out, _ := up.CombinedOutput(); !strings.Contains(string(out), want) && !strings.Contains(string(out), "bash 4 or newer is required") {
			t.Errorf("with the parameters %s: got %q, want %q", parameters, out, want)
		}
	}
}
