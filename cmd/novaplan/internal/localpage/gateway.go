package localpage

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"sync"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/planning"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

const (
	maxBody      = 64 << 20 // The approval of a rollback names a host for every guest that it places.
	maxReadTries = 3        // A read is repeated if its controller has just ended.
)

// gateway passes the page's requests to the controller that is in charge of each.
type gateway struct {
	c          *cli.Context
	opts       *Options
	logins     *logins
	follower   *connect.Follower
	worker     *worker
	evaluating sync.Mutex // of the folder's files, which may take much memory
	consoles   sync.Map   // the *connect.View that carries each open console, by its consoleKey
}

// request is an admitted request, whose body can be sent more than once.
type request struct {
	*http.Request
	body []byte
}

// routes lists the writes one by one. The controllers take this process for the folder's owner, and would also let a
// browser make tokens that outlast its login.
func (g *gateway) routes() http.Handler {
	mux := http.NewServeMux()
	for _, pattern := range []string{"GET /v1/login", "GET /v1/session", "POST /v1/session", "DELETE /v1/session"} {
		mux.Handle(pattern, g.logins.api)
	}
	for _, pattern := range []string{"GET /v1/snapshot", "GET /v1/tokens", "GET /v1/secrets/"} {
		mux.Handle(pattern, http.NotFoundHandler()) // These are for admins.
	}
	for pattern, serve := range map[string]func(http.ResponseWriter, request) error{
		"GET /v1/": g.read, "POST /v1/explain": g.read, "POST /v1/whatif": g.read, "GET /v1/usage": g.measure,
		"POST /v1/plan": g.plan, "POST /v1/apply": g.write, "POST /v1/cancel": g.write,
		"DELETE /v1/plans/{id}":  g.write,
		"GET /v1/console/socket": g.openConsole, "GET /v1/console": g.describeConsole,
	} {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Cache-Control", "no-store")
			err := g.logins.admit(r, func(ctx context.Context) error {
				body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxBody))
				if err != nil {
					return err
				}
				return serve(w, request{Request: r.WithContext(ctx), body: body})
			})
			if err != nil {
				problem.Write(w, err, "")
			}
		})
	}
	return mux
}

// read passes on a request that changes nothing.
func (g *gateway) read(w http.ResponseWriter, r request) (err error) {
	for failures := 0; failures < maxReadTries; {
		isOutdated := false
		err = g.follower.With(r.Context(), func(v *connect.View) error {
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			if r.URL.Path == "/v1/overview" || r.URL.Path == "/v1/events" { // These wait for changes.
				defer context.AfterFunc(v.Current, cancel)()
			}
			err := relay(ctx, w, r, v.Dial)
			isOutdated = v.Current.Err() != nil
			return err
		})
		if err == nil || r.Context().Err() != nil {
			break
		}
		if !isOutdated { // Any number of commands may come and go while one request waits.
			failures++
		}
	}
	return err
}

// consoleKey identifies a console in one window of a browser.
type consoleKey struct{ address, kind, viewer string }

func (r request) console() consoleKey {
	query := r.URL.Query()
	return consoleKey{query.Get("address"), query.Get("kind"), query.Get("viewer")}
}

func (g *gateway) openConsole(w http.ResponseWriter, r request) error {
	return g.follower.With(r.Context(), func(v *connect.View) error {
		g.consoles.Store(r.console(), v)
		defer g.consoles.CompareAndDelete(r.console(), v)
		return relay(r.Context(), w, r, v.Dial)
	})
}

// describeConsole asks the controller that carries the console. A newer one would say that it isn't connected, and the
// page would drop the connection.
func (g *gateway) describeConsole(w http.ResponseWriter, r request) error {
	if v, ok := g.consoles.Load(r.console()); ok && relay(r.Context(), w, r, v.(*connect.View).Dial) == nil {
		return nil
	}
	return g.read(w, r)
}

// measure answers with fresh figures where the page asks for samples, which only a server takes.
func (g *gateway) measure(w http.ResponseWriter, r request) error {
	r.Request = r.Clone(r.Context())
	r.URL.RawQuery = ""
	return g.read(w, r)
}

// write passes on a request that changes the record. It goes through the socket even if this process holds the record,
// so that the history names the user.
func (g *gateway) write(w http.ResponseWriter, r request) error {
	loc, open := g.follower.Location(), g.worker.openShared
	if r.URL.Path == "/v1/cancel" { // Like novaplan cancel, it may interrupt any command.
		open = connect.OpenOwner
	}
	// The worker must learn of an approval even if the browser leaves before the answer.
	ctx := context.WithoutCancel(r.Context())
	r.Header.Del("Accept") // A stream of events would last as long as the work.
	return g.worker.hold(ctx, loc, open, func() error { return relay(ctx, w, r, loc.DialOwner) })
}

// plan also plans the folder's files, which the page asks whether they forbid an action. A folder's controller doesn't
// have them.
func (g *gateway) plan(w http.ResponseWriter, r request) error {
	var asked wire.PlanRequest
	if json.Unmarshal(r.body, &asked) != nil || !asked.Folder {
		return g.read(w, r)
	}
	err := g.follower.With(r.Context(), func(v *connect.View) error {
		files, err := g.loadFiles(r.Context(), v)
		if err != nil {
			return err
		}
		files.Options = asked.Options
		r.body, err = json.Marshal(files)
		return err
	})
	if err != nil {
		return err
	}
	return g.read(w, r)
}

// loadFiles returns the request for a plan of the folder's files, or of the applied spec if there are none.
func (g *gateway) loadFiles(ctx context.Context, v *connect.View) (wire.PlanRequest, error) {
	if !specdir.HasSpec(v.Location.Dir) {
		return wire.PlanRequest{}, nil
	}
	g.evaluating.Lock()
	defer g.evaluating.Unlock()
	result, files, err := g.opts.EvaluateInChild(ctx, g.c, v.Location.Dir)
	if err != nil {
		return wire.PlanRequest{}, err
	}
	if files == nil {
		return wire.PlanRequest{}, &wire.Error{
			Code: wire.CodeInvalid, Message: "the files have mistakes, so it is unknown whether they forbid this",
			Detail: []string{result.FirstError()},
		}
	}
	p, err := (&planning.Proposal{Session: v.Session, Location: v.Location}).WithSpec(ctx, g.c, files)
	if err != nil {
		return wire.PlanRequest{}, err
	}
	return p.Request, nil
}

// relay sends a request to a controller as this process's own, and copies the answer. It has written nothing if it
// returns an error.
func relay(
	ctx context.Context, w http.ResponseWriter, r request, dial func(context.Context) (net.Conn, error),
) (failure error) {
	transport := &http.Transport{
		DialContext:        func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		DisableCompression: true,
	}
	defer transport.CloseIdleConnections()
	proxy := httputil.ReverseProxy{
		Transport: transport, ErrorLog: quiet(),
		Rewrite: func(p *httputil.ProxyRequest) {
			p.Out.URL.Scheme, p.Out.URL.Host = "http", "novaplan"
			for _, name := range []string{"Cookie", "Origin", "Sec-Fetch-Site"} {
				p.Out.Header.Del(name)
			}
		},
		ModifyResponse: guardBody,
		ErrorHandler:   func(_ http.ResponseWriter, _ *http.Request, err error) { failure = err },
	}
	out := r.WithContext(ctx)
	out.Body, out.ContentLength = io.NopCloser(bytes.NewReader(r.body)), int64(len(r.body))
	proxy.ServeHTTP(w, out)
	return failure
}

// guardBody keeps the browser from getting half an answer if its controller goes away.
func guardBody(answer *http.Response) error {
	switch {
	case answer.StatusCode == http.StatusSwitchingProtocols:
	case answer.Header.Get("Content-Type") == "text/event-stream":
		answer.Body = eventStream{answer.Body}
	default:
		defer answer.Body.Close()
		whole, err := io.ReadAll(answer.Body)
		answer.Body = io.NopCloser(bytes.NewReader(whole))
		return err
	}
	return nil
}

// eventStream ends without an error when its controller goes away. The page then opens the next one's.
type eventStream struct{ io.ReadCloser }

func (s eventStream) Read(p []byte) (int, error) {
	n, err := s.ReadCloser.Read(p)
	if err != nil {
		err = io.EOF
	}
	return n, err
}
