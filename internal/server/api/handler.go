package api

import (
	"context"
	"encoding/json"
	"net/http"
	"sync"
	"sync/atomic"

	"github.com/danielgtaylor/huma/v2"
	"golang.org/x/time/rate"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/overview"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/sso"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/internal/server/api/transfer"
)

// Limits of a request's body, in bytes.
const (
	maxSmallBody = 1 << 20
	maxSpecBody  = 256 << 20 // a spec of a million instances fits
	streamedBody = -1        // the route reads the upload itself
)

// maxChunkCache is the memory for the decoded chunks of recent specs. It suffices for 15,000 instances.
const maxChunkCache = 64 << 20

// Handler serves the API. It is safe for concurrent use.
type Handler struct {
	Ports
	routed   sync.Once // see needRoutes
	mux      *http.ServeMux
	document huma.API // nil unless the handler only describes itself; see Document
	openAPI  func() ([]byte, error)
	policies map[string]policy       // by mux pattern; a pattern without a policy isn't served
	routes   map[string]func() route // by mux pattern; each is built at its first request
	limits   *auth.Buckets
	logins   *auth.Buckets
	visits   *auth.Buckets
	signOns  *auth.Buckets
	tickets  sso.Tickets
	budget   *budget.Budget
	chunks   *convert.ChunkCache // nil unless the handler is Shared
	checked  atomic.Value        // the last checkedSpec
	trials   *budget.Queue
	uploads  *budget.Queue
	throttle *rate.Limiter
	requests *requestOperations
	overview overview.Feeds[scope.Scope]
	guests   overview.GuestCache
	looks    loop.Shared[observation]
	names    nameCache
	answers  answerMemory
	applies  status.Applies
	overlaps overlapTracker
	notes    *noteWriter
	viewers  presenceTracker

	rollWatch    attention.RollWatch
	downloads    sync.RWMutex // read-locked by each download
	rangeReaders rangeReaders

	// stackUploads runs two at a time, so that one stack's slow folders make nobody else wait.
	stackUploads *budget.Queue
}

// New returns a handler that serves the API from the given ports.
func New(ports Ports) *Handler {
	h := &Handler{
		Ports:    ports.withDefaults(),
		mux:      http.NewServeMux(),
		policies: map[string]policy{},
		requests: newRequestOperations(),
		routes:   map[string]func() route{},
		throttle: transfer.NewThrottle(),
		limits:   &auth.Buckets{Burst: requestBurst, Every: requestEvery},
		logins:   &auth.Buckets{Burst: viewerLoginBurst, Every: viewerLoginEvery},
		visits:   &auth.Buckets{Burst: linkVisitBurst, Every: linkVisitEvery},
		signOns:  &auth.Buckets{Burst: signOnBurst, Every: signOnEvery},
		trials:   budget.NewQueue("what-if requests", 1),
		uploads:  budget.NewQueue("uploads", 1),
	}
	h.budget, h.stackUploads = budget.New(h.RequestMemory), budget.NewQueue("uploads", 2)
	if h.Shared {
		h.chunks = convert.NewChunkCache(min(h.RequestMemory/16, maxChunkCache))
	}
	h.notes = newNoteWriter(h.Log, h.commitNote)
	h.Auth.OnFailed(h.auditFailedLogins)
	h.openAPI = sync.OnceValues(func() ([]byte, error) { return Document(h.Identity.Version) })
	return h
}

// needRoutes registers the routes at the first call. A local plan sends no request, and so saves that time.
func (h *Handler) needRoutes() { h.routed.Do(h.registerRoutes) }

// registerRoutes registers every route of the API.
func (h *Handler) registerRoutes() {
	h.registerAboutRoutes()
	h.registerPlanRoutes()
	h.registerWhatIfRoutes()
	h.registerMaintenanceRoutes()
	h.registerResolveRoute()
	h.registerFencingRoutes()
	h.registerSiteRoutes()
	h.registerApplyRoutes()
	h.registerUploadRoutes()
	h.registerStatusRoutes()
	h.registerListRoutes()
	h.registerInventoryRoutes()
	h.registerOverviewRoutes()
	h.registerUsageRoutes()
	h.registerPowerRoutes()
	h.registerInspectRoutes()
	h.registerConsoleRoutes()
	h.registerOperationRoutes()
	h.registerRevisionRoutes()
	h.registerEventRoutes()
	h.registerPendingRoutes()
	h.registerSettingsRoutes()
	h.registerConfigRoutes()
	h.registerTokenRoutes()
	h.registerAccessKeyRoutes()
	h.registerSessionRoutes()
	h.registerLoginRoutes()
	h.registerMemberRoutes()
	h.registerTaskRoute()
	h.registerNoteRoutes()
	h.registerCertificateRoutes()
	h.registerSecretRoutes()
	h.registerTrashRoutes()
	h.registerPoolRoutes()
	h.registerStackRoutes()
	h.registerExportRoutes()
	h.registerDownloadRoute()
}

// in is a request with a JSON body.
type in[T any] struct {
	Body T
}

// out is a response with a JSON body.
type out[T any] struct {
	Body T
}

func respond[T any](v T) (*out[T], error) { return &out[T]{Body: v}, nil }

// propose commits a command to the record and returns a refusal as an error.
func (h *Handler) propose(ctx context.Context, c state.Command) error {
	if h.Record == nil {
		return h.readOnlyError()
	}
	r, err := h.Record.Propose(ctx, c)
	if err != nil {
		return err
	}
	if r.Refused != nil {
		return r.Refused
	}
	return nil
}

func writeJSON(w http.ResponseWriter, v any) {
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // fails only if the client has disconnected
}

type idInput struct {
	ID string `path:"id"`
}
