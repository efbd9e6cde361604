package hypervisor

import (
	"context"
	"path"
	"slices"
	"strings"
)

// SafeguardReader is implemented by hosts that have a kernel, and users besides root. Its answers may be as old as
// WithMaxAge allows, but never date from before the host's last boot.
type SafeguardReader interface {
	// ReadKernelSetting is that of Inspector.
	ReadKernelSetting(ctx context.Context, file string) (string, error)
	// ReadMounts returns the file systems that are mounted on the host.
	ReadMounts(ctx context.Context) (Mounts, error)
	// MayExposeFiles reports whether a directory is a share whose new files may be open to every user of the host.
	// Unlike PoolChecker it writes nothing, and so has to assume that the share squashes root.
	MayExposeFiles(ctx context.Context, pool Pool) (bool, error)
}

// DisplayPortCloser is implemented by hosts on which an earlier release may have defined displays on the loopback,
// where every user reaches them.
type DisplayPortCloser interface {
	// CloseDisplayPorts moves such displays to sockets from the domain's next start. StartDomain does so too,
	// for a domain that was read with DisplayPort.
	CloseDisplayPorts(ctx context.Context, uuid string) error
}

// Mount is a mounted file system.
type Mount struct {
	Path, Type string
	Options    []string
}

// Mounts lists mounts in the order in which they were made.
type Mounts []Mount

// ParseMounts parses the text of /proc/self/mounts.
func ParseMounts(text string) (all Mounts) {
	unescape := strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)
	for line := range strings.Lines(text) {
		if fields := strings.Split(line, " "); len(fields) > 3 {
			all = append(all, Mount{unescape.Replace(fields[1]), fields[2], strings.Split(fields[3], ",")})
		}
	}
	return all
}

// Reaching returns the mount that has a folder, followed by those below the folder. It follows no symbolic links.
func (all Mounts) Reaching(folder string) Mounts {
	holds := func(whole, part string) bool { return whole == "/" || strings.HasPrefix(part+"/", whole+"/") }
	folder = path.Clean(folder)
	found := Mounts{{Path: "/"}}
	for _, m := range all {
		switch {
		case m.Path == "/": // The root may be listed after what was moved onto it.
			if found[0].Path == "/" {
				found[0] = m
			}
		case holds(m.Path, folder):
			found = Mounts{m}
		case holds(folder, m.Path):
			found = append(slices.DeleteFunc(found, func(hidden Mount) bool { return hidden.Path == m.Path }), m)
		}
	}
	return found
}

// IsShare reports whether a server, rather than the host's kernel, decides whom the files belong to.
func (m Mount) IsShare() bool {
	kind, _, _ := strings.Cut(m.Type, ".")
	return slices.Contains([]string{"nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "fuse", "9p", "virtiofs"}, kind)
}
