package token

import (
	"errors"
	"strings"
	"testing"
	"time"
)

const one, two = "a first secret of thirty-two bytes or more", "a second secret of thirty-two bytes or more"

func signer(t *testing.T, secrets ...string) *Signer {
	t.Helper()
	s, err := New(secrets...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestTokenRoundTrip(t *testing.T) {
	now := time.Unix(1000, 0)
	c := Claims{Name: "änna \"x\"", Exp: 2000}
	tok := signer(t, one).Sign(c)
	if got, err := signer(t, two, one).Verify(tok, now); err != nil || got != c {
		t.Errorf("by the second secret: got %+v and %v, want %+v", got, err, c)
	}
	if _, err := signer(t, two).Verify(tok, now); !errors.Is(err, ErrForged) {
		t.Errorf("by another secret: got %v, want ErrForged", err)
	}
	if _, err := signer(t, one).Verify(tok, time.Unix(2000, 0)); !errors.Is(err, ErrExpired) {
		t.Errorf("when it is over: got %v, want ErrExpired", err)
	}

	for i := range tok {
		changed := tok[:i] + string(rune('A'+(tok[i]+1)%26)) + tok[i+1:]
		if changed == tok {
			continue
		}
		if _, err := signer(t, one).Verify(changed, now); !errors.Is(err, ErrForged) {
			t.Errorf("with character %d changed: got %v, want ErrForged", i, err)
		}
	}
}

func TestSecretsMustBeLongAndFew(t *testing.T) {
	for _, secrets := range [][]string{{}, {"short"}, {one, "short"}, {one, one, one, one, one}} {
		if _, err := New(secrets...); err == nil {
			t.Errorf("%d secrets: got no error, want one", len(secrets))
		}
	}
}

func FuzzVerify(f *testing.F) {
	s, err := New(one)
	if err != nil {
		f.Fatal(err)
	}
	f.Add("")
	f.Add(".")
	f.Add(s.Sign(Claims{Name: "anna", Exp: 2000}))
	f.Add(strings.Repeat("a", MaxToken+1))
	f.Fuzz(func(t *testing.T, tok string) {
		c, err := s.Verify(tok, time.Unix(1000, 0))
		if err == nil && s.Sign(c) != tok {
			t.Errorf("%q was taken for %+v, whose token is another", tok, c)
		}
	})
}
