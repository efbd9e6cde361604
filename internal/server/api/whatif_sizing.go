package api

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/server/api/convert"
	"github.com/novaplan/novaplan/internal/server/api/scope"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/whatif"
)

type choicesInput struct {
	Address string `query:"address" required:"true" doc:"of an instance, which need not exist"`
}

// findStackOf returns the instance that a request names, its stack's spec, and what other stacks share with that.
func (h *Handler) findStackOf(ctx context.Context, text string) (_ spec.Address, own, shared *spec.Spec, err error) {
	address, err := scopeOf(ctx).ParseAddress(text)
	st := h.Planner.State()
	switch {
	case err != nil:
		return "", nil, nil, err
	case address.Kind() != "instance", !scopeOf(ctx).Widest().Owns(address), st.Desired == nil:
		return "", nil, nil, scope.NotFound(address)
	case st.OwnedByAPI(address.Tenant()):
		return "", nil, nil, &wire.Error{Code: wire.CodeRefused, Message: "API clients own this stack, so it has no files",
			Detail: []string{"Create and resize its guests with such a client, or give it a folder with " +
				advise.Command("export %s", address.Tenant()) + "."}}
	case address.Tenant() == "":
		return address, st.Part(""), &spec.Spec{}, nil
	}
	return address, st.Part(address.Tenant()), convert.Catalog(st), nil
}

func (h *Handler) listChoices(ctx context.Context, req *choicesInput) (*out[wire.Choices], error) {
	_, own, shared, err := h.findStackOf(ctx, req.Address)
	if err != nil {
		return nil, err
	}
	flavors, all := slices.Concat(own.Flavors, shared.Flavors), []wire.Choice{}
	for _, a := range whatif.ChoicesOf(own, shared) {
		one := wire.Choice{Address: string(a), Kind: a.Kind()}
		if at := slices.IndexFunc(flavors, func(f spec.Flavor) bool { return f.Address == a }); at >= 0 {
			one.VCPUs, one.MemoryMiB, one.DiskMiB = flavors[at].VCPUs, int64(flavors[at].RAM), int64(flavors[at].Disk)
		}
		all = append(all, one)
	}
	return respond(wire.Choices{Choices: all})
}

// trySize estimates a new instance, or another size of one.
func (h *Handler) trySize(ctx context.Context, req *wire.WhatIfRequest) (whatif.Change, FolderTrial, error) {
	address, own, shared, err := h.findStackOf(ctx, req.Address)
	if err != nil {
		return whatif.Change{}, FolderTrial{}, err
	}
	var trial FolderTrial
	asked := cmp.Or(req.Size, &wire.WhatIfSize{})
	size := whatif.Size{
		Flavor: spec.Address(asked.Flavor), VCPUs: asked.VCPUs,
		RAM: spec.MiB(asked.MemoryMiB), Disk: spec.MiB(asked.DiskMiB),
	}
	switch n := req.New; {
	case req.Mode != "" || req.State != "" || req.Count != nil,
		size.Flavor != "" && size != whatif.Size{Flavor: size.Flavor}:
		err = errors.New("a size is either a flavor or figures, and goes with no mode, count or state")
	case n != nil:
		trial.Outcome, err = whatif.EstimateNew(own, shared, whatif.NewInstance{
			Address: address, Size: size, Image: spec.Address(n.Image), Network: spec.Address(n.Network),
			Keypair: spec.Address(n.Keypair), Pool: spec.Address(n.Pool),
		})
	default:
		trial.Outcome, err = whatif.EstimateSize(own, shared, address, size)
	}
	if errors.Is(err, whatif.ErrNotFound) {
		err = &wire.Error{Code: wire.CodeNotFound, Message: err.Error()}
	} else if err != nil {
		err = &wire.Error{Code: wire.CodeInvalid, Message: err.Error()}
	}
	return whatif.Change{Address: address}, trial, err
}
