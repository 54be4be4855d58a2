package httpfile

import (
	"fmt"
	"net/http"
	"os"
	"strings"
	"testing"
)

const login = "# @name login\nPOST /login\nX-Key: k\n###\n"

func getenv(name string) string { return map[string]string{"TOKEN": "a b&c"}[name] }

// buildLast runs a session in which all requests get the same response, and formats the last request.
func buildLast(f *File, body string) (text string, err error) {
	s := f.NewSession(func(string) {})
	for _, template := range f.Templates {
		r, err := s.Build(template)
		if err != nil {
			return "", err
		}

		s.Record(r, Message{http.Header{"Location": {"/orders/7"}, "Set-Cookie": {"sid=1; Path=/cart; Secure"}}, body})
		text = fmt.Sprintf("%s %s %v %s", r.Method, r.Path, r.Header, r.Body)
		for _, want := range r.Expect {
			text += "expects " + want
		}
	}
	return strings.TrimSpace(strings.Replace(text, " map[]", "", 1)), nil
}

var accepted = [][2]string{
	{"### Zo\xeb\n# K\xf6ln\nGET /a", "GET /a"},
	{"\ufeff# one\r\n// two\r\nPOST http://x:1/a HTTP/1.1\r\n# three\r\nA: b\r\n\r\n1\r\n2", "POST /a map[A:[b]] 1\n2"},
	{"\xff\xfe/\x00a\x00", "GET /a"},
	{"### title\nhttps://x\n###\n", "GET /"},
	{"get\tlocalhost:9000/a\n  ?b=c d\n  &e=1 HTTP/1.1", "GET /a?b=c%20d&e=1"},
	{"PUT /a\nContent-Length: 9\n \n{\"a\":{\"b\":1}}\n\n# next\n", `PUT /a {"a":{"b":1}}`},
	{"PUT /a\n\n<a>1</a>", "PUT /a <a>1</a>"},
	{"# @host = old\nGET {{ host }}/a\n###\n@host=http://x/v1", "GET /v1/a"},
	{"@t = {{$processEnv TOKEN}}\nGET /{{$randomInt 4 5}}?t={{%t}}", "GET /4?t=a%20b%26c"},
	{"GET /\nAuthorization: Basic a:b", "GET / map[Authorization:[Basic YTpi]]"},
	{"POST /\nContent-Type: application/x-www-form-urlencoded\n\na=1\n&b=2", "POST / map[Content-Type:[application/x-www-form-urlencoded]] a=1&b=2"},
	{"@id = {{login.response.body.$.items[0].id}}\n" + login + "GET /{{id}}", "GET /9007199254740993"},
	{login + "PUT /\n\n{{login.response.body.$['a b']}} {{login.response.body.items}}", `PUT / {{x}} [{"id":9007199254740993}]`},
	{login + "GET {{login.response.headers.location}}/{{login.request.headers.X-Key}}", "GET /orders/7/k"},
	{login + "GET /cart", "GET /cart map[Cookie:[sid=1]]"},
	{"@n=1\n### @expect [{\n// \"a\": {{n}}\n\n// }]\n# a remark\nGET /", `GET / expects [{ "a": 1  }]`},
	{"# @expect {\"a\":1\n# \"a\" is in cents\nGET /", `GET / expects {"a":1`},
	{"### @status of the order\n# @shared = 1\n# @adds = 2\nGET /\n### @volatile data\n### @expected", "GET /"},
	{"#\u00a0@expect\u00a010\u00a0kg\nGET /", "GET / expects 10\u00a0kg"},
	{"# @shared a\n@a=1\n### @adds -{{a}}.5 to $.b[0] in my sum\nPUT /\n###\n# @name my sum\nGET /{{a}}", "GET /1"},
}

var rejected = [][2]string{
	{"# nothing", "no requests"},
	{"GET /Zo\xeb", "line 1: the text is not valid UTF-8"},
	{"POST /\n\n{\"name\": \"Zo\xeb\"}", "line 3: the text is not valid UTF-8"},
	{"@name=Zo\xeb\nGET /", "line 1: the text is not valid UTF-8"},
	{"# @expect {\n# \"name\": \"Zo\xeb\"}\nGET /", "line 1: the text is not valid UTF-8"},
	{"GET /\r\n\r\n> {% client.log(1) %}", "line 3: scripts"},
	{"< {%\n%}\nGET /", "line 1: scripts"},
	{"POST /\n\n< ./body.json", "line 3: scripts"},
	{"POST /\n\n{{\nscript\n}}", "line 3: {{ is not closed"},
	{"POST /\n\n1\n\nGET /", "line 5: requests must be separated"},
	{"POST /\n{\"a\": 1}", "line 2: expected a header"},
	{"curl http://x", "line 1: expected a request"},
	{"GET / HTTP/2", "line 1: only HTTP/1.1"},
	{"GET ws://x/a", "line 1: the URL"},
	{"GET /\nAuthorization: Digest a b", "line 2: digest"},
	{"# @expct 1\nGET /", "line 1: @expct is not supported"},
	{"# @expect 1\n###\nGET /", "line 1: the directive has no request"},
	{"# @status 500\nGET /", "line 1: @status"},
	{"GET /\nA: {{b}}", "line 2: {{b}} is not defined"},
	{"GET /{{$processEnv OTHER}}", "line 1: the environment variable OTHER"},
	{"GET /{{$dotenv A}}", "line 1: {{$dotenv A}} is not supported"},
	{"GET /{{$randomInt 1 1}}", "empty range"},
	{"@a={{a}}\nGET /{{a}}", "line 1: {{a}} depends on itself"},
	{"@a=1\n@a=2\nGET /", "line 2: @a is already defined"},
	{"GET /{{login.response.body.*}}\n###\n" + login, "line 1: no earlier request"},
	{login + login + "GET /{{login.response.body.*}}", "line 9: the requests in lines 2 and 6"},
	{"# @expect {\n# a: 1\n# }\nGET /", "line 1: the lines of @expect"},
	{"# @shared a\nGET /", "line 1: @shared must list variables"},
	{"### @add 1 to $.b in a\nPUT /", "line 1: @add is not supported"},
	{"# @adds 1\nPUT /", "line 1: @adds must"},
	{"# @adds 1 to $ in a\nPUT /", "line 1: no read has"},
	{"# @adds 1/2 to $ in a\nPUT /", "line 1: the amount"},
	{"# @adds 1 to $..b in a\nPUT /", "line 1: the path"},
	{"# @name a\n# @adds 1 to $ in a\nGET /", "line 2: @adds must belong to a write"},
	{"# @adds 1 to $ in a\nPUT /\n###\n# @name a\nGET /{{$guid}}", "line 1: the URL of a"},
	{"# @adds 1 to $ in a\n" + login + "# @name a\nGET /{{login.response.body.*}}", "line 1: a is also sent before"},
	{login + "GET /{{login.response.body.$..id}}", "line 5: the path"},
	{"@a=" + strings.Repeat("x", 4000) + "\nGET /" + strings.Repeat("{{a}}", 300), "line 2: the text exceeds"},
}

func TestAcceptedSyntax(t *testing.T) {
	for _, c := range accepted {
		got := ""
		f, err := Parse([]byte(c[0]), getenv)
		if err == nil {
			got, err = buildLast(f, `{"a b":"{{x}}","items":[{"id":9007199254740993}]}`)
		}
		if err != nil || got != c[1] {
			t.Errorf("%q: got %q and %v, want %q", c[0], got, err, c[1])
		}
	}
}

// Validating the JSON after each line would take minutes.
func TestLongExpectation(t *testing.T) {
	const lines = 50_000
	f, err := Parse([]byte("# @expect [\n"+strings.Repeat("# {},\n", lines)+"# {}]\n# a comment\nGET /a"), getenv)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := buildLast(f, "{}"); strings.Count(got, "{}") != lines+1 || !strings.HasSuffix(got, "]") {
		t.Errorf("got %.100q and %v, want the whole list", got, err)
	}
}

func TestRejectedSyntax(t *testing.T) {
	for _, c := range rejected {
		if _, err := Parse([]byte(c[0]), getenv); err == nil || !strings.Contains(err.Error(), c[1]) {
			t.Errorf("%.80q: got %v, want %q", c[0], err, c[1])
		}
	}
}

func TestFilesFromEditors(t *testing.T) {
	for name, want := range map[string]string{
		"expect-several-lines": `GET /accounts/a expects { "balance": 100 }`,
		"expect-on-separator":  `GET /accounts/a expects {"balance":100}`,
		"query-not-encoded":    "?name=10%25%20off&city=Köln",
		"form-not-encoded":     "text=5%25 interest&author=Zoë",
		"variable-escapes":     `a,1\nb,2`,
		"header-in-variable":   "line 4: a header's name cannot be a variable",
		"name-with-spaces":     "POST /accounts",
		"name-repeated":        "GET /accounts/b",
		"no-break-space":       `GET /accounts/alice expects {"balance":100}`,
		"keep-working":         "GET /log?from=a%2Fb&q=x+y expects [done]",
	} {
		data, err := os.ReadFile("testdata/" + name + ".http")
		if err != nil {
			t.Fatal(err)
		}

		got := ""
		f, err := Parse(data, getenv)
		if err == nil {
			got, err = buildLast(f, "")
		}
		if !strings.Contains(fmt.Sprint(got, err), want) {
			t.Errorf("%s: got %q and %v, want %q", name, got, err, want)
		}
	}
}

// unusualSpaces are spaces that text from a web page or a word processor can contain.
var unusualSpaces = []string{"\u00a0", "\u202f", "\u2009", "\u3000", "\u200b", "\ufeff", " \u00a0 "}

// describeDirectives formats everything that the directives of a file have set.
func describeDirectives(text string) string {
	f, err := Parse([]byte(text), getenv)
	if err != nil {
		return err.Error()
	}

	out := fmt.Sprint(f.shared)
	for _, t := range f.Templates {
		out += fmt.Sprintf(" %q %v %v %v %d", t.name, t.expect, t.Statuses, t.Volatile, len(t.adds))
	}
	return out
}

func TestUnusualSpacesInDirectives(t *testing.T) {
	const requests = "\nPUT /\n###\n@a=1\n@b=2\n# @name sum\nGET /"
	directives := []string{
		"@expect_paid", "@expect_{\n#_\"a\":1}", "@expect_{\"a\":1\n#_@volatile\n#_}", "@status_404,_409", "@volatile", "@name_=_put",
		"@shared_a_b", "@adds_1_to_$.n_in_sum",
	}

	for _, directive := range directives {
		for _, form := range []string{"#_", "# ", "//_", "###_", "### ", "###_#_"} {
			text := form + directive + requests
			want := describeDirectives(strings.ReplaceAll(text, "_", " "))
			for _, space := range unusualSpaces {
				if got := describeDirectives(strings.ReplaceAll(text, "_", space)); got != want {
					t.Errorf("%q with %+q: got %s, want %s", form+directive, space, got, want)
				}
			}
		}
	}
}

// A comment that is not a valid directive is ignored after an unusual space, although it is an error after an ordinary one.
func TestUnusualSpacesInOtherComments(t *testing.T) {
	want := describeDirectives("GET /")
	for _, comment := range []string{
		"#_@todo check this", "//_@author Eve", "#_@status 404 is rare", "#_@status 500", "#_@expect", "#_@shared by all users", "#_@adds a fee",
		"###_@status_of_the_order", "#_@expect paid\n#_GET /old\n###", "### @status_404\n###",
		"###_#_@expect paid\n###", "###_#_@todo add 1 to $ in sum",
	} {
		for _, space := range unusualSpaces {
			if got := describeDirectives(strings.ReplaceAll(comment, "_", space) + "\nGET /"); got != want {
				t.Errorf("%q with %+q: got %s, want %s", comment, space, got, want)
			}
		}
	}
}

// A comment with an unusual space is ignored if the file would be invalid with its directive. The other directives still apply.
func TestUnusualSpacesKeepFileValid(t *testing.T) {
	const file = "# @name put\n%s\nPUT /\n###\n#_@adds 1 to $.n in sum\nPUT /{{put.response.body.id}}\n###\n#_@name sum\n#_@expect paid\nGET /"
	for _, comment := range []string{
		"#_@adds a fee to $5 in total", "#_@adds 1 to $.n in missing", "#_@expect {{undefined}}", "#_@expect {\n#_\"a\":_1,\n#_}",
		"#_@name of the user", "#_@volatile data is not cached",
	} {
		blankLines := strings.Repeat("\n", strings.Count(comment, "\n"))
		want := describeDirectives(strings.ReplaceAll(fmt.Sprintf(file, blankLines), "_", " "))
		for _, space := range unusualSpaces {
			if got := describeDirectives(strings.ReplaceAll(fmt.Sprintf(file, comment), "_", space)); got != want {
				t.Errorf("%q with %+q: got %s, want %s", comment, space, got, want)
			}
		}
	}
}

func TestIgnoredDirectivesAreListed(t *testing.T) {
	const file = "#_@expect paid\n#_@expcet paid\n#_@expect {{undefined}}\n#_a comment\nGET /"
	f, err := Parse([]byte(strings.ReplaceAll(file, "_", "\u00a0")), getenv)
	if err != nil || fmt.Sprint(f.Ignored) != "[2 3]" {
		t.Errorf("got %+v, %v; want the lines 2 and 3 ignored", f, err)
	}
}

func TestSharedVariableKeepsFirstValue(t *testing.T) {
	f, err := Parse([]byte("# @shared a\n@a={{login.response.body.*}}\n@b={{login.response.body.*}}\n"+login+"GET /{{a}}/{{b}}"), getenv)
	if err != nil {
		t.Fatal(err)
	}

	for _, body := range []string{"first", "second"} {
		if got, err := buildLast(f, body); err != nil || got != "GET /first/"+body {
			t.Errorf("got %q and %v, want GET /first/%s", got, err, body)
		}
	}
}

func TestResponseLacksValue(t *testing.T) {
	f, err := Parse([]byte(login+"GET /{{login.response.body.$.a[1]}}"), getenv)
	if err != nil {
		t.Fatal(err)
	}

	for _, body := range []string{"", "text", "null", "{}", `{"a":[1]}`} {
		if got, err := buildLast(f, body); err == nil {
			t.Errorf("%q: got %q, want an error", body, got)
		}
	}
}

// Neither a file nor a response can direct a request to another host.
func FuzzParse(f *testing.F) {
	for _, c := range append(rejected[:len(rejected)-1:len(rejected)-1], accepted...) {
		f.Add([]byte(c[0]), `{"items":[{"id":"@other/"}]}`)
	}

	f.Fuzz(func(t *testing.T, data []byte, body string) {
		file, err := Parse(data, getenv)
		if err != nil {
			return
		}

		s := file.NewSession(func(string) {})
		for _, template := range file.Templates {
			r, err := s.Build(template)
			if err != nil {
				return
			}
			if req, err := http.NewRequestWithContext(t.Context(), r.Method, "http://target"+r.Path, nil); err != nil || req.URL.Host != "target" {
				t.Fatalf("got the path %q and %v, want a valid request for the target", r.Path, err)
			}
			s.Record(r, Message{Body: body})
		}
	})
}
