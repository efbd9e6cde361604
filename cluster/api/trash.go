package api

import (
	"context"
	"net/http"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

// Trash is what a Planner has that also looks into the trash.
type Trash interface {
	// Trash lists what is in it.
	Trash(ctx context.Context) ([]planner.Waste, error)
	// EmptyTrash deletes things in it now, because somebody confirmed that.
	EmptyTrash(ctx context.Context, e planner.Emptying) (planner.Emptied, error)
}

func (h *Handler) trashRoutes() {
	register(h, viewers(), huma.Operation{
		OperationID: "trash", Method: http.MethodGet, Path: "/v1/trash", Tags: []string{"trash"},
		Summary: "What is in the trash, until when, and how it comes back",
	}, h.listTrash)
	register(h, admins(), huma.Operation{
		OperationID: "purge", Method: http.MethodPost, Path: "/v1/trash/purge", Tags: []string{"trash"},
		Summary: "Delete things in the trash now, confirmed by the name of what they are of, of their host, " +
			"or of the fleet",
		Description: "Nothing brings them back. What something stands on is kept, and the answer says so. " +
			"What can't be reached now is deleted as soon as it can.",
	}, h.purge)
}

func (h *Handler) listTrash(ctx context.Context, _ *struct{}) (*out[wire.Wastes], error) {
	keeper, ok := h.Planner.(Trash)
	if !ok {
		return nil, h.readOnly()
	}
	all, err := keeper.Trash(ctx)
	if err != nil {
		return nil, err
	}
	return answer(wire.Wastes{Trash: each(all, h.fromWaste)})
}

func (h *Handler) fromWaste(w *planner.Waste) wire.Waste {
	files := make([]string, len(w.Disks))
	for i, d := range w.Disks {
		files[i] = d.Path
	}
	return wire.Waste{
		ID: w.ID, Name: w.Name(), Address: string(w.Instance), What: w.What, Host: string(w.Host),
		HostName: h.hostName(w.Host), Shared: w.Pool.Shared,
		Files: files, Bytes: w.Bytes, Since: w.At, Expires: w.Expires, Back: w.Back, Why: w.Why,
	}
}

// hostName is what people call a host, also one that left the spec.
func (h *Handler) hostName(a spec.Address) string {
	if known, ok := h.Planner.State().Hosts.Get(string(a)); ok && known.Name != "" {
		return known.Name
	}
	return a.Short()
}

func (h *Handler) purge(ctx context.Context, req *in[wire.PurgeRequest]) (*out[wire.Purged], error) {
	keeper, ok := h.Planner.(Trash)
	if !ok || h.Executor == nil {
		return nil, h.readOnly()
	}
	c, before := callOf(ctx), h.Planner.State().Trash
	done, err := keeper.EmptyTrash(context.WithoutCancel(ctx), planner.Emptying{
		Trash: req.Body.Trash, Confirmed: req.Body.Confirmed, By: c.by(req.Body.By), Request: c.request,
		Origin: c.caller.From,
	})
	if err != nil {
		return nil, h.whoIsOld(ctx, err)
	}
	answered := wire.Purged{Deleted: append([]string{}, done.Deleted...), Kept: []wire.KeptWaste{}}
	for _, id := range req.Body.Trash {
		if why := done.Kept[id]; why != "" {
			kept := wire.KeptWaste{ID: id, Why: why}
			if trash, ok := before.Get(id); ok {
				kept.Address = string(trash.Instance)
			}
			answered.Kept = append(answered.Kept, kept)
		}
	}
	return answer(answered)
}
