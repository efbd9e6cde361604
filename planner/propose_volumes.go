package planner

import (
	"slices"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// withKnownSources gives the sources of a stack's volumes what the record knows of them. Nobody reads the file of a
// volume that exists, so its block is the same on every machine, whatever has become of that file.
func withKnownSources(st state.State, base *spec.Index, proposed *spec.Spec, tenant string) *spec.Spec {
	awaited := st.AwaitedSources()
	with, isCopied := *proposed, false
	for i := range proposed.Volumes {
		v, was := &proposed.Volumes[i], base.Volumes[proposed.Volumes[i].Address]
		hadFile := was != nil && was.HasFile()
		if v.Address.Tenant() != tenant || !v.HasFile() && !hadFile {
			continue
		}
		if !isCopied {
			with.Volumes, isCopied = slices.Clone(proposed.Volumes), true
		}
		v = &with.Volumes[i]
		have, exists := st.Volumes.Get(string(v.Address))
		switch file := v.File(); {
		case exists && hadFile && v.HasFile() && hasSameFile(was, v):
			v.Location, v.Written, v.Digest = was.Location, was.Written, was.Digest
		case exists && hadFile && have.Making && v.Image+v.CopyOf() == "": // Its operation may have to begin again.
			v.SetFile(was.File())
			v.Disk = was.Disk
		case v.HasFile() && file.Content() == "" && !spec.IsURL(v.Location) && (!exists || have.Making):
			v.Digest = findDigest(awaited, &file)
		}
	}
	return &with
}

// findDigest returns the digest of an awaited source that is written like a file, or "". An image of that name doesn't
// count: the servers may keep its upload for years, and would prefer that to the file as it is now.
func findDigest(awaited []spec.Image, file *spec.Image) string {
	for i := range awaited {
		if other := &awaited[i]; other.Address.Tenant() == file.Address.Tenant() && other.Content() != "" &&
			other.Wording() == file.Wording() {
			return other.Content()
		}
	}
	return ""
}

func hasSameFile(a, b *spec.Volume) bool {
	x, y := a.File(), b.File()
	return spec.SameSource(x.Wording(), y.Wording())
}
