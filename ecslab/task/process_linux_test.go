package task

import (
	"slices"
	"testing"
)

func TestTaskOverridesVariablesOfImage(t *testing.T) {
	image := []string{"HOLDFAST_DATA=/data", "HOLDFAST_DATABASE=bank"}
	got := overrideVariables(image, map[string]string{"HOLDFAST_DATA": "/tmp"})
	if want := []string{"HOLDFAST_DATABASE=bank", "HOLDFAST_DATA=/tmp"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if image[0] != "HOLDFAST_DATA=/data" {
		t.Errorf("the image's variables have changed to %q", image)
	}
}
