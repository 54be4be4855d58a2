package httpapi

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"runtime/pprof"
	"runtime/trace"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxProfileSeconds is the maximum duration of a profile. Package net/http/pprof is not used,
// because importing it registers unauthenticated handlers on every program's default server.
const maxProfileSeconds = 300

// handleProfiles handles GET /debug/pprof with the names of the profiles.
func (s *service) handleProfiles(w http.ResponseWriter, _ *http.Request) error {
	type entry struct {
		Name  string `json:"name"`
		Count int    `json:"count"`
	}
	out := struct {
		Profiles []entry `json:"profiles"`
	}{[]entry{{Name: "profile"}, {Name: "trace"}}}
	for _, p := range pprof.Profiles() {
		out.Profiles = append(out.Profiles, entry{p.Name(), p.Count()})
	}
	WriteJSON(w, http.StatusOK, out)
	return nil
}

// handleProfile handles GET /debug/pprof/{profile}: the CPU profile, an execution
// trace, or one of those that the runtime keeps.
func (s *service) handleProfile(w http.ResponseWriter, r *http.Request) error {
	name := pathParam(r, "profile")
	query, err := strictQuery(r, "seconds", "debug")
	if err != nil {
		return err
	}

	seconds, err := intParameter(query.Get("seconds"), "seconds", 30, 1, maxProfileSeconds)
	if err != nil {
		return err
	}
	debug, err := intParameter(query.Get("debug"), "debug", 0, 0, 2)
	if err != nil {
		return err
	}

	s.Logger.InfoContext(r.Context(), "profile requested", slog.String("profile", name), slog.String("by", callerOf(r.Context())), slog.String("from", r.RemoteAddr))
	begin := map[string]func() error{
		"profile": func() error { return pprof.StartCPUProfile(w) },
		"trace":   func() error { return trace.Start(w) },
	}[name]
	if begin != nil {
		return s.recordProfile(w, r, name, begin, time.Duration(seconds)*time.Second)
	}

	p := pprof.Lookup(name)
	if p == nil {
		known := []string{"profile", "trace"}
		for _, p := range pprof.Profiles() {
			known = append(known, p.Name())
		}
		slices.Sort(known)
		return &Problem{Status: http.StatusNotFound, Code: "profile-unknown", Field: "profile", Detail: fmt.Sprintf("there is no profile %.100q: use one of %s", name, strings.Join(known, ", "))}
	}

	setProfileHeaders(w, name, debug > 0)
	_ = p.WriteTo(w, debug) // fails only if the client has disconnected
	return nil
}

// recordProfile writes a profile that is collected over the duration d.
func (s *service) recordProfile(w http.ResponseWriter, r *http.Request, name string, begin func() error, d time.Duration) error {
	control := http.NewResponseController(w)
	if err := control.SetWriteDeadline(time.Now().Add(d + 30*time.Second)); err != nil {
		return err
	}
	setProfileHeaders(w, name, false)
	if r.Method == http.MethodHead {
		return nil
	}
	if err := begin(); err != nil {
		w.Header().Del("Content-Disposition")
		return &Problem{Status: http.StatusConflict, Code: "profile-running", Detail: "this profile is already being collected: wait until it has finished", Retryable: true}
	}

	wait, cancel := context.WithTimeout(r.Context(), d)
	defer cancel()
	<-wait.Done()
	if name == "trace" {
		trace.Stop()
	} else {
		pprof.StopCPUProfile()
	}
	return nil
}

func setProfileHeaders(w http.ResponseWriter, name string, text bool) {
	h := w.Header()
	h.Set("Cache-Control", "no-store")
	h.Set("X-Content-Type-Options", "nosniff")
	if text {
		h.Set("Content-Type", "text/plain; charset=utf-8")
		return
	}
	h.Set("Content-Type", "application/octet-stream")
	h.Set("Content-Disposition", fmt.Sprintf("attachment; filename=%q", name))
}

// intParameter parses a query parameter, and returns def if it is absent.
func intParameter(text, name string, def, least, most int) (int, error) {
	if text == "" {
		return def, nil
	}
	n, err := strconv.Atoi(text)
	if err != nil || n < least || n > most {
		return 0, &Problem{Status: http.StatusBadRequest, Code: "parameter-value", Field: name, Detail: fmt.Sprintf("%s is %.40q: use a number from %d to %d", name, text, least, most)}
	}
	return n, nil
}
