package safeurl_test

import (
	"errors"
	"fmt"
	"io"
	"net/url"
	"strings"
	"testing"

	"github.com/holdfast-go/holdfast/internal/encoding/safeurl"
)

func TestURLErrorKeepsOnlyOrigin(t *testing.T) {
	for _, tt := range []struct{ op, url, want string }{
		{"Post", "https://chat.test/hooks/SECRET?key=SECRET#SECRET", "https://chat.test"},
		{"Get", "https://SECRET:***@chat.test:8443?SECRET", "https://chat.test:8443"},
		{"Propfind", "http://[::1]:80/SECRET", "http://[::1]:80"},
		{"Post", `https://chat.test/"SECRET": \SECRET`, "https://chat.test"},
		{"Get", "/next/SECRET", "…"},
		{"Get", "/next?to=https://SECRET", "…"},
		{"parse", "https://chat.test/SECRET\n", "https://chat.test"},
		{"parse", "https://anna:SECRET/SECRET@chat.test", "…"},
		{"parse", "chat.test/SECRET", "…"},
	} {
		cause := &url.Error{Op: tt.op, URL: tt.url, Err: io.EOF}
		err := safeurl.Error(fmt.Errorf(`step "send" has failed: %w`, cause))
		if want := fmt.Sprintf(`step "send" has failed: %s %q: EOF`, tt.op, tt.want); err.Error() != want {
			t.Errorf("got %v, want %s", err, want)
		}
		if got, _ := errors.AsType[*url.Error](err); got != cause || !errors.Is(err, io.EOF) {
			t.Errorf("%s: the causes are lost", tt.url)
		}
	}
}

func TestNestedAndTruncatedErrors(t *testing.T) {
	for text, want := range map[string]string{
		`Post "https://a.test/SECRET": failed to parse Location header "/%SECRET": parse "/%SECRET": invalid`: `Post "https://a.test": failed to parse Location header "…": parse "…": invalid`,
		"Get \"https://a.test/SECRET\": EOF\nGet \"https://b.test/SECRET\": EOF":                              "Get \"https://a.test\": EOF\nGet \"https://b.test\": EOF",
		`an odd " quote: Get "https://a.test/SECRET": EOF`:                                                    `an odd " quote: Get "https://a.test": EOF`,
		`Get "https://a.test/SECR…`:                                                                           `Get "https://a.test"`,
	} {
		if got := safeurl.Text(text); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestParseErrorOmitsPassword(t *testing.T) {
	_, err := url.Parse("https://anna:SECRET/SECRET@chat.test") //nolint:staticcheck // the URL is invalid on purpose
	if got, want := safeurl.Error(err).Error(), `parse "…": invalid port after host`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOtherErrorsAreUnchanged(t *testing.T) {
	for _, err := range []error{
		nil,
		errors.New(`workflow "acme/7": declined`),
		errors.New(`strconv.Atoi: parsing "1/2": invalid syntax`),
		errors.New(`status 400: {"doc_url": "https://pay.test/docs/errors"}`),
	} {
		if got := safeurl.Error(err); got != err { //nolint:errorlint // it must not be wrapped
			t.Errorf("got %v, want %v", got, err)
		}
	}
}

func FuzzPathIsRemoved(f *testing.F) {
	f.Add("send: ", `a"b\`)
	f.Add(`step "a`, "\xff")
	f.Fuzz(func(t *testing.T, prefix, path string) {
		cause := &url.Error{Op: "Post", URL: "https://chat.test/" + path + "SECRET", Err: io.EOF}
		got := safeurl.Text(prefix + " " + cause.Error())
		if strings.Contains(got, "SECRET") && !strings.Contains(prefix, "SECRET") {
			t.Errorf("got %s", got)
		}
	})
}
