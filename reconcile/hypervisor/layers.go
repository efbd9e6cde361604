package hypervisor

import "context"

// Layers lays qcow2 files over others, and merges them. Each call may be repeated. Domains.EndCopy for the same uuid
// ends an abandoned one.
type Layers interface {
	// MergeLayer writes the clusters of Top, zeros included, into Base. No domain may use either. Top needn't name Base
	// as its backing file, and keeps its content. Base grows to the size of Top, and loses its marks. After an error,
	// Base is right only with Top laid over it. It returns ErrNotFound, and changes nothing, if a file is missing.
	MergeLayer(ctx context.Context, uuid string, l Layer, progress func(JobProgress)) error
	// MarkFile sets a mark in a qcow2 file that no domain uses. The mark sees all later writes of any domain, also
	// those that a migration copies into the file.
	MarkFile(ctx context.Context, uuid, path, mark string) error
	// AddLayers makes an active domain write to each Top from one instant on, for all or for none. Each Top is an empty
	// volume whose backing file is Base, a disk of the domain. The persistent definition follows, and the marks go on.
	// It returns ErrState if the domain is off, ErrNotFound if a file is missing, and ErrUnsupported if the host couldn't
	// merge a layer into its Base. The name of each Top begins with "np-".
	AddLayers(ctx context.Context, uuid string, layers []Layer) error
	// CommitLayer merges Top, a disk of a domain that may be off, into its backing file Base. It returns once the domain
	// and its persistent definition use Base, which then has the marks of Top. Top is then unused, and may be deleted.
	// It returns ErrNotFound if the domain has neither disk, and ErrState if it has a managed save with Top.
	//
	// Unless HostInfo.CanCommit, the Top of an active domain first gets all data of Base, which needs that much room,
	// and no longer stands on it. Base is then written anew. It loses the marks that Top lacks, or all if the domain is
	// off. After an error, Top is always right, and Base may be anything.
	CommitLayer(ctx context.Context, uuid string, l Layer, progress func(JobProgress)) error
	// FillBase writes the clusters of Top into its backing file Base. Top, and all that stands on it, is right at every
	// moment. uuid is that of the domain that stands on Top, and needn't exist if none does.
	//
	// above is the only overlay on Top, which then stands on Base, or "" if there is none. If Top is a disk of an active
	// domain, Base follows its writes until CommitLayer or EndCopy. Unless HostInfo.CanCommit, such a Top gets the data
	// of Base instead and no longer stands on it, and any above gets ErrUnsupported.
	FillBase(ctx context.Context, uuid string, l Layer, above string, progress func(JobProgress)) error
}

// Layer is the paths of two qcow2 files on one host.
type Layer struct{ Base, Top string }

// CapabilityLiveCommit is "false" among the capabilities of a host that forbids commits, and absent elsewhere.
const CapabilityLiveCommit = "live_commit"

// CanCommit reports whether CommitLayer writes only the clusters of the layer. Before libvirt 12.1, a guest's
// AppArmor profile denies writes to its backing files, which outranks the permission that libvirt adds for a commit.
// Ubuntu's package leaves that rule out.
func (i HostInfo) CanCommit() bool {
	return i.System.Security != SecurityAppArmor || i.LibvirtVersion >= 12_001_000 || i.System.Family == FamilyUbuntu
}
