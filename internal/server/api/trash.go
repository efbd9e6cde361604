package api

import (
	"context"
	"net/http"
	"slices"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/spec"
)

func (h *Handler) registerTrashRoutes() {
	register(h, viewers().forStacks(), huma.Operation{
		OperationID: "trash", Method: http.MethodGet, Path: "/v1/trash", Tags: []string{"trash"},
		Summary: "What is in the trash, until when, and how it comes back",
	}, h.listTrash)
	register(h, admins().forStacksFrom(state.Operator), huma.Operation{
		OperationID: "purge", Method: http.MethodPost, Path: "/v1/trash/purge", Tags: []string{"trash"},
		Summary: "Delete trash entries now, confirmed by their address, or the name of their host or fleet",
		Description: "Nothing brings them back. Backing files that are in use are kept, and the answer says so. " +
			"What can't be reached now is deleted as soon as it can.",
	}, h.purgeTrash)
}

func (h *Handler) listTrash(ctx context.Context, _ *struct{}) (*out[wire.Wastes], error) {
	port, ok := h.Planner.(Trash)
	if !ok {
		return nil, h.readOnlyError()
	}
	all, err := port.Trash(ctx)
	if err != nil {
		return nil, err
	}
	all = slices.DeleteFunc(all, func(item planner.TrashItem) bool { return !scopeOf(ctx).Owns(item.Instance) })
	listed, redact := convert.Each(all, h.fromWaste), scopeOf(ctx).Redactor(h.Planner.State())
	for i := range listed {
		listed[i].Why = redact(listed[i].Why)
	}
	return respond(wire.Wastes{Trash: listed})
}

func (h *Handler) fromWaste(w *planner.TrashItem) wire.TrashItem {
	files := make([]string, len(w.Disks))
	for i, d := range w.Disks {
		files[i] = d.Path
	}
	guest := ""
	if w.Was != nil {
		guest = w.Was.Name
	} else if in, ok := h.Planner.State().Instances.Get(string(w.Instance)); ok && in.UUID == w.UUID {
		guest = in.Name
	}
	return wire.TrashItem{
		ID: w.ID, Name: w.Name(), Address: string(w.Instance), What: w.What, Host: string(w.Host),
		HostName: h.hostName(w.Host), Shared: w.Pool.Shared, Guest: guest,
		Files: files, Bytes: w.Bytes, Since: w.At, Expires: w.Expires, Back: w.Back, Why: w.Why, Held: w.IsHeld(),
	}
}

// hostName returns the display name of a host, even of one that has left the spec.
func (h *Handler) hostName(a spec.Address) string {
	if known, ok := h.Planner.State().Hosts.Get(string(a)); ok && known.Name != "" {
		return known.Name
	}
	return a.Short()
}

func (h *Handler) purgeTrash(ctx context.Context, req *in[wire.PurgeRequest]) (*out[wire.Purged], error) {
	port, ok := h.Planner.(Trash)
	if !ok || h.Executor == nil {
		return nil, h.readOnlyError()
	}
	c, before := callOf(ctx), h.Planner.State().Trash
	for _, id := range req.Body.Trash {
		if trash, ok := before.Get(id); c.scope.Confined && !(ok && c.scope.Owns(trash.Instance)) {
			return nil, &wire.Error{Code: wire.CodeNotFound, Message: id + " is not in the trash"}
		}
	}
	done, err := port.EmptyTrash(context.WithoutCancel(ctx), planner.PurgeRequest{
		Trash: req.Body.Trash, Confirmed: req.Body.Confirmed, By: c.actor(req.Body.By), Request: c.requestID,
		Origin: c.caller.From,
	})
	if err != nil {
		return nil, err
	}
	answered := wire.Purged{
		Deleted: append([]string{}, done.Deleted...), Kept: []wire.KeptWaste{}, Forgotten: done.Forgotten,
	}
	for _, id := range req.Body.Trash {
		if reason := done.Kept[id]; reason != "" {
			kept := wire.KeptWaste{ID: id, Why: c.scope.Redactor(h.Planner.State())(reason)}
			if trash, ok := before.Get(id); ok {
				kept.Address = string(trash.Instance)
			}
			answered.Kept = append(answered.Kept, kept)
		}
	}
	return respond(answered)
}
