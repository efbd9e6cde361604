package rest

import (
	"encoding/json"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/cloud"
)

// Handler answers a request. If it returns an error, it has written nothing.
type Handler func(r *Request) error

// Service is one of OpenStack's services, below one path of the server. It implements api.Frontend.
type Service struct {
	Cloud *cloud.Cloud
	Root  string // such as "/compute"
	// ErrorBody returns the JSON of an error in the service's own form.
	ErrorBody func(*cloud.Error) any
	// Prepare, if it is set, runs before a request is routed. It may set headers, which errors get too.
	Prepare Handler
	// StrictLists are the lists, below Root, that get 404 with a slash at the end, as Tempest demands.
	StrictLists []string

	mux    *http.ServeMux
	routes map[string]route // by pattern
}

type route struct {
	handle Handler
	open   bool // it needs no token
}

// Handle adds a route for callers with a token. The pattern is that of http.ServeMux, below Root: "GET /v2.1/servers".
func (s *Service) Handle(pattern string, h Handler) { s.add(pattern, route{handle: h}) }

// HandleOpen adds a route that needs no token. Its requests have no View.
func (s *Service) HandleOpen(pattern string, h Handler) { s.add(pattern, route{handle: h, open: true}) }

// Lacks answers all methods of the paths, and everything below them, with 501 and the reason.
func (s *Service) Lacks(reason string, paths ...string) {
	for _, path := range paths {
		for _, pattern := range []string{path, path + "/"} {
			s.Handle(pattern, func(*Request) error { return cloud.Errorf(cloud.NotImplemented, "%s", reason) })
		}
	}
}

func (s *Service) add(pattern string, to route) {
	if s.mux == nil {
		s.mux, s.routes = http.NewServeMux(), map[string]route{}
	}
	at := strings.IndexByte(pattern+"/", '/')
	pattern = pattern[:at] + s.Root + pattern[at:]
	s.routes[pattern] = to
	// The mux only matches: it sets the request's pattern and path values.
	s.mux.HandleFunc(pattern, func(http.ResponseWriter, *http.Request) {})
}

// match returns the route of a request. It ignores a slash or ".json" at the end of a path.
func (s *Service) match(r *http.Request) (route, bool) {
	if s.hasEmptyID(r) {
		return route{handle: func(*Request) error { return errNoResource }}, true
	}
	for _, suffix := range []string{"/", ".json"} {
		r.URL.Path, r.URL.RawPath = strings.TrimSuffix(r.URL.Path, suffix), strings.TrimSuffix(r.URL.RawPath, suffix)
	}
	r.Pattern = ""
	s.mux.ServeHTTP(discard{}, r)
	to, ok := s.routes[r.Pattern]
	return to, ok
}

// hasEmptyID reports whether a slash at the end of a path stands for an empty id, as when a script's variable is unset.
// Otherwise the path means the collection, but never for a DELETE.
func (s *Service) hasEmptyID(r *http.Request) bool {
	patternOf := func(path string) string {
		_, pattern := s.mux.Handler(&http.Request{Method: r.Method, URL: &url.URL{Path: path}})
		return pattern
	}
	collection, hasSlash := strings.CutSuffix(r.URL.Path, "/")
	if !hasSlash || !strings.HasSuffix(patternOf(collection+"/id"), "}") {
		return false
	}
	return r.Method == http.MethodDelete || patternOf(collection) == "" ||
		slices.Contains(s.StrictLists, strings.TrimPrefix(collection, s.Root))
}

var errNoResource = cloud.Errorf(cloud.NotFound, "The resource could not be found.")

// discard swallows the mux's own responses.
type discard struct{}

func (discard) Header() http.Header         { return http.Header{} }
func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) WriteHeader(int)             {}

// Serve implements api.Frontend.
func (s *Service) Serve(w http.ResponseWriter, r *http.Request, exchange *api.Exchange) error {
	r = r.Clone(r.Context())
	request := &Request{Request: r, W: w, Exchange: exchange, Cloud: s.Cloud, root: s.Root}
	w.Header().Set(requestHeader, exchange.RequestID())
	if s.Prepare != nil {
		if err := s.Prepare(request); err != nil {
			return err
		}
	}
	to, ok := s.match(r)
	if !to.open {
		if err := request.Authenticate(r.Header.Get(TokenHeader)); err != nil {
			return err
		}
	}
	if !ok {
		return s.noRoute(request)
	}
	return to.handle(request)
}

// noRoute refuses a request that matches no route.
func (s *Service) noRoute(r *Request) error {
	allowed := slices.DeleteFunc([]string{"GET", "POST", "PUT", "PATCH", "DELETE"}, func(method string) bool {
		_, pattern := s.mux.Handler(&http.Request{Method: method, URL: r.URL})
		_, ok := s.routes[pattern]
		return !ok
	})
	if len(allowed) == 0 {
		return errNoResource
	}
	r.W.Header().Set("Allow", strings.Join(allowed, ", "))
	return cloud.Errorf(cloud.WrongMethod, "The method %s is not allowed for this resource.", r.Method)
}

const requestHeader = "X-Openstack-Request-Id"

// Refuse implements api.Frontend. Every service answers 401 as Keystone does.
func (s *Service) Refuse(w http.ResponseWriter, _ *http.Request, exchange *api.Exchange, err error) {
	e := new(*cloud.AsError(err))
	e.Message = s.Cloud.Redact(exchange.Caller(), e.Message)
	body := s.ErrorBody(e)
	if e.Kind == cloud.Unauthorized {
		w.Header().Set("Www-Authenticate", `Keystone uri="`+exchange.BaseURL()+`/identity"`)
		body = KeystoneError(e)
	}
	w.Header().Set(requestHeader, exchange.RequestID())
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(int(e.Kind))
	_ = json.NewEncoder(w).Encode(body) // fails only if the client has disconnected
}

// KeystoneError is the ErrorBody of Keystone.
func KeystoneError(e *cloud.Error) any {
	return Object{"error": Object{"code": e.Kind, "title": http.StatusText(int(e.Kind)), "message": e.Message}}
}

var faultNames = map[cloud.Kind]string{
	cloud.Invalid: "badRequest", cloud.Forbidden: "forbidden", cloud.NotFound: "itemNotFound",
	cloud.WrongMethod: "badMethod", cloud.Conflict: "conflictingRequest", cloud.TooLarge: "overLimit",
	cloud.TooMany: "overLimit", cloud.NotImplemented: "notImplemented", cloud.Unavailable: "serviceUnavailable",
}

// NovaError is the ErrorBody of Nova and Cinder.
func NovaError(e *cloud.Error) any {
	name, ok := faultNames[e.Kind]
	if !ok {
		name = "computeFault"
	}
	return Object{name: Object{"code": e.Kind, "message": e.Message}}
}
