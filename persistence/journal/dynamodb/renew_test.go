package dynamodb

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/testkit/waittest"
	"github.com/holdfast-go/holdfast/persistence/journal"
)

// service answers every read with nothing, for one access key.
func service(t *testing.T, key string) *httptest.Server {
	t.Helper()
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/x-amz-json-1.0")
		if !strings.Contains(r.Header.Get("Authorization"), "Credential="+key+"/") {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"__type":"com.amazon.coral.service#UnrecognizedClientException","message":"no such key"}`)
			return
		}
		_, _ = io.WriteString(w, "{}")
	}))
	t.Cleanup(s.Close)
	return s
}

func TestKeysAndEndpointAreReadAgain(t *testing.T) {
	for _, name := range []string{"AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY", "AWS_SESSION_TOKEN", "AWS_PROFILE", "AWS_ENDPOINT_URL", "AWS_ENDPOINT_URL_DYNAMODB"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_EC2_METADATA_DISABLED", "true")
	file := filepath.Join(t.TempDir(), "config")
	t.Setenv("AWS_CONFIG_FILE", file)
	t.Setenv("AWS_SHARED_CREDENTIALS_FILE", file+".none")
	configure := func(s *httptest.Server, key string) {
		t.Helper()
		text := fmt.Sprintf("[default]\nregion=eu-central-1\nendpoint_url=%s\naws_access_key_id=%s\naws_secret_access_key=secret\n", s.URL, key)
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	first := service(t, "old")
	configure(first, "old")
	patience := waittest.Limit(t)
	s, err := newStore(t.Context(), Config{Table: "journal", AttemptTimeout: patience, Patience: patience})
	if err != nil {
		t.Fatal(err)
	}

	read := func() error {
		_, err := s.ReadClaim(t.Context(), "bank")
		return err
	}
	if err := read(); err != nil {
		t.Fatal(err)
	}

	second := service(t, "new")
	configure(second, "new")
	first.Config.Handler = second.Config.Handler // the old key is gone
	if err := read(); !errors.Is(err, ErrDenied) || !errors.Is(err, journal.ErrRefused) {
		t.Errorf("with the old key: got %v, want ErrDenied", err)
	}

	first.Close()
	if err := read(); err != nil {
		t.Errorf("with the new key, at the new endpoint: %v", err)
	}
}
