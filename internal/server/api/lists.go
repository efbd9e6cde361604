package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/budget"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/internal/server/api/status"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// registerListRoutes registers the routes that list what a fleet has, or describe one object.
func (h *Handler) registerListRoutes() {
	get := func(name, summary string) huma.Operation {
		return huma.Operation{
			OperationID: name, Method: http.MethodGet, Path: "/v1/" + name, Tags: []string{"look"}, Summary: summary,
		}
	}
	p := viewers().orStale().forStacks()
	register(h, p, get("hosts", "Hosts, with their resource usage"), blocking(h, h.listHosts))
	register(h, p, get("host", "One host as last observed"), polling(h, h.getHost))
	register(h, p, get("instances", "Instances: where they are, what they do, their addresses"),
		blocking(h, h.listInstances))
	register(h, p, get("instance", "One instance as last observed, with its disks and snapshots"),
		polling(h, h.getInstance))
	register(h, p, get("volumes", "Volumes, and what they are attached to"), blocking(h, listVolumes))
	register(h, p, get("volume", "One volume"), blocking(h, getVolume))
	register(h, p, get("images", "The images of the applied spec"), blocking(h, listImages))
	register(h, p, get("image", "One image"), blocking(h, getImage))
	register(h, p, get("networks", "The networks of the applied spec, and their use"), blocking(h, listNetworks))
	register(h, p, get("backup-sets", "For each instance or volume, its backups in sum and the next one"),
		blocking(h, listBackupSets))
	register(h, p, get("backups", "The backups of one instance or volume, which may be gone"), blocking(h, listBackups))
}

// ListParams are the query parameters of every list. The type is exported for the same reason as ReadParams.
type ListParams struct {
	ReadParams
	Name  string `query:"name" maxLength:"1024" doc:"only those of this name"`
	Limit int    `query:"limit" minimum:"0" doc:"matches to return; 0: all"`
	Next  string `query:"next" maxLength:"2048" doc:"the cursor in the previous page's field next"`
}

func (p *ListParams) query(ctx context.Context) listQuery {
	return listQuery{Visible: scopeOf(ctx).Sees, Name: p.Name, Limit: p.Limit, Next: p.Next}
}

// about returns the words of a focus that has all the rows with the name.
func (p *ListParams) about() []string {
	if p.Name == "" {
		return nil
	}
	return []string{p.Name}
}

type hostsInput struct {
	ListParams
	State string `query:"state" maxLength:"64" doc:"only those in this state, such as unreachable"`
	Zone  string `query:"zone" maxLength:"1024" doc:"only those in the zone of this name"`
}

func (h *Handler) listHosts(ctx context.Context, _ state.State, req *hostsInput) (wire.Hosts, error) {
	about := req.about()
	if scopeOf(ctx).Confined { // Its words stand only for guests.
		about = nil
	}
	s, err := h.observeWithinBudget(ctx, about...)
	if err != nil {
		return wire.Hosts{}, err
	}
	q := req.query(ctx)
	q.State, q.Zone = req.State, req.Zone
	page, err := selectRows(s.Hosts, q, hostFacts)
	return wire.Hosts{Hosts: page.Rows, Total: page.Total, Next: page.Next}, err
}

type instancesInput struct {
	AboutParams
	ListParams
	Host   string `query:"host" maxLength:"1024" doc:"only those on the host of this name or address"`
	State  string `query:"state" maxLength:"64" doc:"only those in this state, such as running"`
	Zone   string `query:"zone" maxLength:"1024" doc:"only those in the zone of this name"`
	Words  string `query:"q" maxLength:"256" doc:"words that must all match, such as: web state:stopped -host:kvm1"`
	Offset int    `query:"offset" minimum:"0" doc:"matches to skip"`
}

func (h *Handler) listInstances(ctx context.Context, _ state.State, req *instancesInput) (wire.Instances, error) {
	s, err := h.observeWithinBudget(ctx, append(req.about(), req.words()...)...)
	if err != nil {
		return wire.Instances{}, err
	}
	words, q := parseSearch(req.Words), req.query(ctx)
	q.Host, q.State, q.Zone, q.Offset = req.Host, req.State, req.Zone, req.Offset
	found := slices.DeleteFunc(s.Instances, func(one wire.Instance) bool { return !words.MatchesInstance(&one) })
	page, err := selectRows(found, q, instanceFacts(s.Hosts))
	return wire.Instances{Instances: page.Rows, Total: page.Total, Next: page.Next}, err
}

type volumesInput struct {
	ListParams
	Host  string `query:"host" maxLength:"1024" doc:"only those on the host of this name or address"`
	State string `query:"state" enum:"attached,detached,absent" doc:"only those in this state"`
	Zone  string `query:"zone" maxLength:"1024" doc:"only those in the zone of this name"`
}

func listVolumes(ctx context.Context, st state.State, req *volumesInput) (wire.Volumes, error) {
	if err := reserveRows(ctx, st.Volumes.Len()); err != nil {
		return wire.Volumes{}, err
	}
	q := req.query(ctx)
	q.Host, q.State, q.Zone = req.Host, req.State, req.Zone
	page, err := selectRows(status.Volumes(st), q, volumeFacts)
	return wire.Volumes{Volumes: page.Rows, Total: page.Total, Next: page.Next}, err
}

func listImages(ctx context.Context, st state.State, req *ListParams) (wire.Images, error) {
	if err := reserveRows(ctx, len(convert.SpecInForce(st).Images)); err != nil {
		return wire.Images{}, err
	}
	page, err := selectRows(status.Images(st), req.query(ctx), imageFacts)
	return wire.Images{Images: page.Rows, Total: page.Total, Next: page.Next}, err
}

// listNetworks shows a stack its own networks and those that are shared with it.
func listNetworks(ctx context.Context, st state.State, req *ListParams) (wire.Networks, error) {
	if err := reserveRows(ctx, len(st.Whole().Networks)); err != nil {
		return wire.Networks{}, err
	}
	sc, q, shared := scopeOf(ctx), req.query(ctx), map[spec.Address]bool{}
	if sc.Selected && st.Desired != nil {
		for _, n := range convert.Catalog(st).Networks {
			shared[n.Address] = true
		}
	}
	q.Visible = func(a spec.Address) bool { return sc.Owns(a) || shared[a] }
	page, err := selectRows(status.Networks(st, sc.Owns), q, networkFacts)
	return wire.Networks{Networks: page.Rows, Total: page.Total, Next: page.Next}, err
}

// addressInput names one object. The address is a query parameter because it may contain slashes, brackets and quotes.
type addressInput struct {
	ReadParams
	Address string `query:"address" required:"true" maxLength:"1024" doc:"such as instance.web[0] or host.kvm1"`
}

// findOne returns the object that a request names. It reserves memory for the number of rows that find looks through.
func findOne[T any](ctx context.Context, req *addressInput, rows int, find func(spec.Address) (T, bool)) (T, error) {
	var none T
	address, err := parseOptionalAddress(ctx, req.Address)
	if err == nil {
		err = reserveRows(ctx, rows)
	}
	if err != nil {
		return none, err
	}
	if scopeOf(ctx).Sees(address) {
		if found, ok := find(address); ok {
			return found, nil
		}
	}
	return none, scope.NotFound(address)
}

func reserveRows(ctx context.Context, rows int) error {
	return callOf(ctx).reserved.GrowForWork(ctx, int64(rows)*budget.CostOfRow)
}

func (h *Handler) getHost(ctx context.Context, st state.State, req *addressInput) (wire.Host, error) {
	return findOne(ctx, req, st.Instances.Len(), func(address spec.Address) (wire.Host, bool) {
		st, seen, _ := planner.Excerpt(st, h.lastObserved(), []spec.Address{address})
		host, ok := status.Host(st, seen, address, status.Options{Continuous: h.Shared || h.driftStatus() != nil})
		return scopeOf(ctx).Host(host), ok
	})
}

func getVolume(ctx context.Context, st state.State, req *addressInput) (wire.VolumeDetail, error) {
	return findOne(ctx, req, st.Volumes.Len(), func(address spec.Address) (wire.VolumeDetail, bool) {
		return findRow(status.Volumes(st), address, volumeFacts)
	})
}

func getImage(ctx context.Context, st state.State, req *addressInput) (wire.Image, error) {
	return findOne(ctx, req, len(convert.SpecInForce(st).Images), func(address spec.Address) (wire.Image, bool) {
		return findRow(status.Images(st), address, imageFacts)
	})
}
