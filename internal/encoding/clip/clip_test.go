package clip

import "testing"

func TestClip(t *testing.T) {
	for _, tt := range []struct{ got, want string }{
		{Text("zürich", 2), "z"},
		{Text("zürich", 3), "zü"},
		{Text("z\xffr", 10), "zr"},
		{End("zürich", 7), "zürich"},
		{End("zürich", 2), "z…"},
		{Middle("zürich zürich", 3, 5), "zü…rich"},
		{Middle("zürich", 3, 4), "zürich"},
	} {
		if tt.got != tt.want {
			t.Errorf("got %q, want %q", tt.got, tt.want)
		}
	}
}
