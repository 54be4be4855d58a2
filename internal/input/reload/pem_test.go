package reload_test

import (
	"log/slog"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/input/reload"
)

func TestBinaryFileErrorSuggestsConversion(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for _, file := range []string{"both.p12", "certs.p7b", "rsa.der", "ec.der"} {
		name := filepath.Join("testdata", file)
		_, pairErr := reload.KeyPair(log, name, name)
		_, bundleErr := reload.Bundle(log, name)
		for _, err := range []error{pairErr, bundleErr} {
			if err == nil || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "PEM form. Convert") {
				t.Errorf("%s: got %v, want the file's name and how to convert it to PEM", file, err)
			}
		}
	}
}
