package transfer

import "github.com/novaplan/novaplan/reconcile/disk"

// Facts are all that the choice of a route depends on.
type Facts struct {
	From, To End
	Reach    Reach
	Shape    Shape
	// OnHost says that a host can open the source, and AtController that the controller can read it without one. At
	// least one of them is set.
	OnHost, AtController bool
	// Exact asks for the source's bytes, and not only for the data that a guest sees in them.
	Exact bool
	// Small says that the source is copied before a host could have started a copier.
	Small bool
	// NeedsSHA256 says that the controller has to read all of the source anyway, to check its digest.
	NeedsSHA256 bool
	// Long says that the source has more than mostMerged files.
	Long bool
	// MayLoad says that the target's host has LoadCopies.
	MayLoad bool
}

// End describes the source or the target.
type End struct {
	IsFile bool // its pool holds files
	Format string
}

// Reach says which host reaches both the source and the target.
type Reach int

// The reaches.
const (
	Apart      Reach = iota // none: they are in local pools of two hosts
	TargetHost              // the target's: it is the source's host too, or the source's pool is shared
	SourceHost              // only the source's, because the target's pool is shared
)

// Shape says what the source consists of.
type Shape int

// The shapes.
const (
	Standalone Shape = iota // one volume
	Overlay                 // one file, and a backing image that the target's pool has too
	Chain                   // one file, and backing files that have to be merged into the copy
	FullBackup              // one file of a backup, whose clusters may be compressed
	Increments              // incremental files of a backup, and a full one
)

// Route is the way of one copy. It has up to three legs, in the order of its fields.
type Route struct {
	// Pack has the source's host copy the disk into a temporary qcow2 file, which is carried instead.
	Pack bool
	// Carrier takes the bytes to the target, or to temporary files beside it if Convert is set.
	Carrier Carrier
	// Convert has one host's QEMU fill the target, merging files and changing the format as needed.
	Convert bool
	// Detour says why the data of a source that is OnHost goes through the controller.
	Detour Detour
}

// Carrier says how bytes get from one volume into another.
type Carrier int

// The carriers. Each verifies what it has written.
const (
	NoCarrier Carrier = iota // the host that converts reads the source where it is
	Send                     // a host's QEMU writes the file, within that host or on the route of migrations
	Relay                    // the controller downloads the volume and uploads it
	Load                     // the controller reads a backup's files, and writes their data into the target
	Upload                   // the controller uploads a backup's files as they are
)

// Detour is a reason for data to go through the controller, in words that follow "because".
type Detour string

// The detours that Choose knows of.
const (
	NoFile     Detour = "hosts send only files to each other, and no logical volumes"
	OldDigest  Detour = "no host can compute the kind of checksum that is recorded for it"
	NoFileRoom Detour = "its files would need room on the system disk of the target's host"
	LongChain  Detour = "its chain is so long that a host would take longer to merge it"
)

// mostMerged is the longest chain that is left to a host. That reads the whole target again for each batch of files,
// while the controller reads each file once.
const mostMerged = 100

// Choose returns the route of a copy. The data stays on the hosts wherever they can do the work, and takes room for
// temporary files only if no host reaches both ends and the data has to be converted.
func Choose(f Facts) Route {
	if f.AtController && (!f.OnHost || f.Reach == Apart && !f.To.IsFile) {
		return chooseFromController(f)
	}
	if f.AtController && f.Long && f.MayLoad {
		return Route{Carrier: Load, Detour: LongChain}
	}
	areFiles := f.From.IsFile && f.To.IsFile
	fitsAsItIs := f.From.Format == f.To.Format && (f.Shape == Standalone || f.Shape == Overlay && areFiles)
	keepsBytes := f.Exact && fitsAsItIs && areFiles
	if f.Reach != Apart && !keepsBytes {
		return Route{Convert: true}
	}
	var r Route
	if !fitsAsItIs { // Only qcow2 files are carried then, because they are no longer than their data.
		r.Pack = f.Shape == Overlay || f.Shape == Chain || f.From.Format != disk.CopyFormat
		r.Convert = f.Shape == FullBackup || f.Shape == Increments || f.To.Format != disk.CopyFormat
	}
	switch {
	case f.Small:
		r.Carrier = Relay
	case !f.From.IsFile && !r.Pack, !f.To.IsFile && !r.Convert:
		r.Carrier, r.Detour = Relay, NoFile
	case f.NeedsSHA256 && f.Reach == Apart && fitsAsItIs:
		r.Carrier, r.Detour = Relay, OldDigest
	default:
		r.Carrier = Send
	}
	return r
}

func chooseFromController(f Facts) Route {
	r := Route{Carrier: Load}
	if !f.MayLoad {
		r = Route{Carrier: Upload, Convert: f.Shape == Increments || f.To.Format != disk.CopyFormat}
	}
	if f.OnHost {
		r.Detour = NoFileRoom
	}
	return r
}

// KeepsBytes reports whether the target becomes equal to the source byte for byte, but for the name of a backing image.
func (r Route) KeepsBytes() bool { return !r.Pack && !r.Convert && r.Carrier != Load }
