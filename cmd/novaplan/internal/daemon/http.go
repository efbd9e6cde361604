package daemon

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/pprof"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/forward"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/internal/server/web"
)

// The limits of HTTP connections.
const (
	headerTimeout = 10 * time.Second
	idleTimeout   = 2 * time.Minute
	maxHeader     = 64 << 10
	// for requests in flight, and again for their history entries
	shutdownTimeout = 5 * time.Second
)

// httpServers serve the API, metrics and health checks, and on the local socket also profiles.
type httpServers struct {
	servers []*http.Server
	serving sync.WaitGroup
	handler atomic.Pointer[api.Handler] // nil until the cluster has a record
	routes  http.Handler                // handler and the frontends; set before handler
	auth    *auth.Authenticator
	forward *forward.Transport
}

// openHTTP starts serving clients on the port, requests forwarded by members, and the local socket.
func (s *server) openHTTP() (*httpServers, error) {
	w := &httpServers{
		auth: &auth.Authenticator{Tokens: s.node.State, Certificate: s.certificateOf, Await: s.awaitToken},
	}
	w.auth.Used = s.tokenUses.Track
	w.forward = forward.NewTransport(s.port.Dial, func() string {
		_, address := s.node.Leader()
		return address
	})
	socket, err := connect.ListenLocal(cluster.Socket(s.conf.DataDir))
	if err != nil {
		return nil, err
	}
	if err := os.RemoveAll(s.uploadDir()); err != nil { // leftovers of a crash
		s.log.Warn("old uploads can't be removed", "error", err)
	}
	open := s.rootHandler(w)
	local := http.NewServeMux()
	local.Handle("/", open)
	for path, h := range map[string]http.HandlerFunc{
		"/debug/pprof/": pprof.Index, "/debug/pprof/cmdline": pprof.Cmdline, "/debug/pprof/profile": pprof.Profile,
		"/debug/pprof/symbol": pprof.Symbol, "/debug/pprof/trace": pprof.Trace,
	} {
		local.HandleFunc(path, h)
	}
	s.serveOn(w, s.port.API(), s.withPage(open), auth.ConnContext)
	s.serveOn(w, s.port.Listen(forward.Protocol), open, auth.FromMember)
	s.serveOn(w, s.port.Listen(uploads.Protocol), s.uploads.Handler(), nil)
	s.serveOn(w, socket, local, auth.ConnContext)
	return w, nil
}

// withPage adds the files of the web page to a handler. Developers set NOVAPLAN_WEB_DIR to internal/server/web/static
// to see their edits without building again.
func (s *server) withPage(next http.Handler) http.Handler {
	dir := os.Getenv("NOVAPLAN_WEB_DIR")
	if dir == "" {
		return web.Handler(next, s.conf.ConsoleFrameOrigins...)
	}
	s.log.Warn("NOVAPLAN_WEB_DIR is set: every file in this folder is served without a login", "folder", dir)
	return web.LiveHandler(os.DirFS(dir), next, s.conf.ConsoleFrameOrigins...)
}

// tokenSyncTimeout exceeds the time that a healthy follower needs to apply a new commit. An idle leader announces one
// after up to twice raft's commit timeout, which makes 400 ms on a WAN.
func tokenSyncTimeout(profile cluster.Profile) time.Duration {
	if profile == cluster.WAN {
		return 1500 * time.Millisecond
	}
	return 250 * time.Millisecond
}

// awaitToken gives a follower a moment to learn of a token or session that the leader has just created.
func (s *server) awaitToken(ctx context.Context, known func() bool) {
	if s.isElected() {
		return
	}
	late := time.NewTimer(tokenSyncTimeout(s.conf.Profile))
	defer late.Stop()
	for {
		changes := s.node.Changes() // Subscribe before checking, so that no change is missed.
		if known() {
			return
		}
		select {
		case <-changes:
		case <-late.C:
			return
		case <-ctx.Done():
			return
		}
	}
}

func (s *server) serveOn(
	w *httpServers, l net.Listener, h http.Handler, connContext func(context.Context, net.Conn) context.Context,
) {
	server := &http.Server{
		Handler: h, ConnContext: connContext, ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout,
		MaxHeaderBytes: maxHeader,
		ErrorLog:       slog.NewLogLogger(s.log.Handler(), slog.LevelDebug),
	}
	w.servers = append(w.servers, server)
	w.serving.Go(func() {
		if err := server.Serve(l); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			s.log.Error("not serving any more", "address", l.Addr().String(), "error", err)
		}
	})
}

// rootHandler returns the handler that all listeners share.
func (s *server) rootHandler(w *httpServers) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(rw http.ResponseWriter, _ *http.Request) { writeHealth(rw, s.node.Err()) })
	mux.HandleFunc("GET /readyz", func(rw http.ResponseWriter, _ *http.Request) { writeHealth(rw, s.checkReady(w)) })
	if s.conf.Metrics != config.MetricsOff {
		scrape := s.metrics.Handler()
		mux.Handle("GET /metrics", s.guardMetrics(w, http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
			s.lastScrape.Store(time.Now().Unix())
			scrape.ServeHTTP(rw, r)
		})))
	}
	mux.HandleFunc("/", func(rw http.ResponseWriter, r *http.Request) {
		if s.awaitAPI(r.Context(), w) == nil {
			writeNotBootstrapped(rw, s.conf.Expect)
			return
		}
		if r.URL.Path != "/v1/health" && r.URL.Path != "/v1/identity" && r.URL.Query().Get("stale") == "" {
			s.awaitLeader(r.Context())
		}
		w.routes.ServeHTTP(rw, r)
	})
	return s.metrics.Instrument(mux)
}

// writeNotBootstrapped answers a request that arrives before the members have found each other.
func writeNotBootstrapped(w http.ResponseWriter, expect int) {
	p := wire.ProblemOf(&wire.Error{
		Code: wire.CodeNoLeader, Message: "the cluster hasn't begun: this server waits for the others",
		Detail: []string{fmt.Sprintf("It begins with %d members; its log says whom it can't reach.", expect)},
	}, http.StatusServiceUnavailable, "")
	w.Header().Set("Content-Type", p.ContentType(""))
	w.WriteHeader(p.Status)
	_ = json.NewEncoder(w).Encode(p) // An error means that the client has gone.
}

func writeHealth(w http.ResponseWriter, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	_, _ = io.WriteString(w, "ok\n")
}

// checkReady returns why requests should go to another member, or nil.
func (s *server) checkReady(w *httpServers) error {
	switch _, leader := s.node.Leader(); {
	case s.stopping.Load():
		return errors.New("stopping")
	case s.node.Err() != nil:
		return s.node.Err()
	case w.handler.Load() == nil:
		return errors.New("the cluster hasn't begun")
	case leader == "":
		return errors.New("no leader is known")
	}
	return nil
}

// guardMetrics requires the viewer role, unless metrics are configured as open.
func (s *server) guardMetrics(w *httpServers, next http.Handler) http.Handler {
	if s.conf.Metrics == config.MetricsOpen {
		return next
	}
	return http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		caller, err := w.auth.Authenticate(r)
		if (err != nil || caller.Revocable()) && s.node.Behind() {
			http.Error(rw, "this member was away, and doesn't know yet which credentials are valid",
				http.StatusServiceUnavailable)
			return
		}
		if errors.Is(err, auth.ErrTooMany) {
			api.SetRetryAfter(rw.Header(), err)
			http.Error(rw, err.Error(), http.StatusTooManyRequests)
			return
		}
		if err != nil || !caller.Role.Includes(state.Viewer) {
			http.Error(rw, `metrics are for viewers: send a token or a certificate, or set metrics = "open"`,
				http.StatusUnauthorized)
			return
		}
		if caller.Tenant != "" {
			http.Error(rw, "metrics need a credential for the whole fleet", http.StatusForbidden)
			return
		}
		next.ServeHTTP(rw, r)
	})
}

// serveAPI installs the API handler. The record must exist.
func (s *server) serveAPI() {
	st := s.node.State()
	clients := s.newCloud()
	h := api.New(api.Ports{
		Planner: s.backend, Executor: s.backend, Inspector: s.backend, Consoles: s.backend,
		Record: s.node, Sealer: s.sealer,
		Members: &memberAPI{node: s.node, self: s.conf.Name, sealer: s.sealer, judge: s.judgeMembers},
		Keys:    secrets.Keyring(s.sealer.loadKey), Auth: s.http.auth,
		LastObservation: s.backend.LastObservation, PlanText: connect.PlanText, TryInFolder: s.tryInFolder,
		FolderSpec: s.folderSpec, FolderDiffers: s.folderDiffers, EvaluateUpload: s.evaluateUpload,
		CheckEvaluated: specdir.CheckEvaluated, UsageHistory: s.usageHistory, SetPower: clients.SetPower,
		Leader: func() (string, bool) {
			id, address := s.node.Leader()
			return address, id == s.conf.Name
		},
		Verify: s.node.Verify, LastContact: s.node.LastContact, IsCatchingUp: s.node.Behind, Forward: s.http.forward,
		Shared: true, Log: s.log, Folder: s.folderStatus, DriftStatus: s.backend.Standing,
		OverriddenSettings: s.overriddenSettings, RequestMemory: s.conf.RequestBudget(), Page: s.pageConfig(),
		SignOn: s.fleet.signOn, Servers: s.describeServers, Tasks: s,
		Identity: wire.Identity{
			Version: s.cli.Build.Version, PID: os.Getpid(), Command: "server", Mode: string(st.Mode),
			Cluster: st.ClusterID,
			Fleet:   st.Fleet,
		},
	})
	s.http.routes = withFrontends(h, clients, pushHook{s})
	s.http.handler.Store(h)
}

// pageConfig returns the configuration of the page with this member's own URL.
func (s *server) pageConfig() api.Page {
	page, scheme := s.conf.Page, "https://"
	if s.conf.TLS == nil {
		scheme = "http://"
	}
	page.URL = scheme + s.port.Address()
	return page
}

// close closes all connections. It briefly waits for requests to end, and then for their history entries to be written.
func (hs *httpServers) close(ctx context.Context) error {
	requests, cancel := context.WithTimeout(ctx, shutdownTimeout)
	defer cancel()
	var ending sync.WaitGroup
	for _, server := range hs.servers {
		ending.Go(func() {
			if server.Shutdown(requests) != nil {
				_ = server.Close()
			}
		})
	}
	ending.Wait()
	if h := hs.handler.Load(); h != nil {
		notes, cancel := context.WithTimeout(ctx, shutdownTimeout)
		defer cancel()
		h.Close(notes)
	}
	hs.forward.CloseIdleConnections()
	hs.serving.Wait()
	return nil
}

// awaitLeader waits until a leader is known, for forward.LeaderWait at most.
func (s *server) awaitLeader(ctx context.Context) {
	until := time.Now().Add(forward.LeaderWait)
	for {
		if _, address := s.node.Leader(); address != "" || time.Now().After(until) ||
			loop.Sleep(ctx, forward.LeaderPollInterval) != nil {
			return
		}
	}
}

// awaitAPI waits for the API handler. It returns nil if the cluster has not bootstrapped within forward.LeaderWait.
func (s *server) awaitAPI(ctx context.Context, w *httpServers) *api.Handler {
	until := time.Now().Add(forward.LeaderWait)
	for {
		if h := w.handler.Load(); h != nil || time.Now().After(until) ||
			loop.Sleep(ctx, forward.LeaderPollInterval) != nil {
			return h
		}
	}
}
