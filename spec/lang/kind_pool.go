package lang

import (
	"cmp"
	"path"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

var poolTable = (&table[spec.Pool]{
	kindName: "pool",
	doc:      "Storage for disks, under the same name on every host.",
	fields: []field[spec.Pool]{
		nameField(func(p *spec.Pool) *string { return &p.Name }).withDoc(unshownNameDoc),
		poolTypeField().withDefaultDoc(`"dir"`).withDoc("a directory, a pool of a Ceph cluster, or an LVM volume group"),
		newField("path", "string", setPoolPath).withDefaultDoc(`required for "dir"`).
			withDoc("the directory on the hosts"),
		newField("volume_group", "string", setVolumeGroup).withDefaultDoc(`required for "logical"`).
			withDoc("the name of the volume group on the hosts"),
		boolField("shared", func(p *spec.Pool) *bool { return &p.Shared }).
			withDefaultDoc(`false; true for "rbd"`).withDoc("whether all hosts see the same storage"),
		intField("generation", 0, 1<<30, func(p *spec.Pool) *int { return &p.Generation }).withDefaultDoc("0").
			withDoc("raise it when a shared directory [has moved or was restored](../hosts/storage.md#the-identity-of-a-share)"),
		boolField("allow_world_readable", func(p *spec.Pool) *bool { return &p.AllowWorldReadable }).
			withDefaultDoc("false").
			withDoc("accepts [a share](../hosts/storage.md#share-a-pool-over-nfs) that is open to all users of a host"),
		enumField("cache", []string{spec.CacheNone, spec.CacheWriteback}, nil,
			func(p *spec.Pool) *string { return &p.Cache }).
			withDefaultDoc(`"none" if shared, else "writeback"`).
			withDoc("whether hosts cache the disks of guests that are defined from now on; none needs O_DIRECT"),
		durationField("image_retention", func(p *spec.Pool) *time.Duration { return &p.ImageRetention }).
			withDefaultDoc(`"24h"`).
			withDoc("how long an unused cached image is kept; at least 1h").
			withCheck(func(a *arg, p *spec.Pool) {
				if p.ImageRetention < time.Hour { // The use of images is recorded once an hour.
					a.invalid("Images are kept for at least 1h, not %s.", p.ImageRetention)
				}
			}),
		sizeField("image_cache_limit", 1024, 1, func(p *spec.Pool) *spec.MiB { return &p.ImageCacheLimit }).
			withDefaultDoc("none").
			withDoc("total size of cached images above which unused ones are deleted early"),
	},
	nested:      []nestedBlock[spec.Pool]{cephBlock},
	newValue:    func(b *block) spec.Pool { return spec.Pool{Source: b.source(), Type: spec.PoolDir} },
	setIdentity: func(p *spec.Pool, a spec.Address, name string) { p.Address, p.Name = a, orDefault(p.Name, name) },
	check:       (*checker).checkPool,
	typ:         poolType,
	value:       poolValue,
}).build("pool")

const onLUN = `make a volume group on the LUN, and use type = "logical" with shared = true`

var plannedPoolTypes = map[string]string{
	"iscsi": onLUN, "iscsi-direct": onLUN, "scsi": onLUN, "mpath": onLUN,
	"netfs": "mount it on the hosts and use a dir pool with shared = true",
	"zfs":   `a dataset works as a directory. Remove type, and write its mount point as the path, such as "/tank/vms"`,
}

// poolForms says how each type of pool is written.
var poolForms = map[spec.PoolType]string{
	spec.PoolDir:     `path = "/DIRECTORY"`,
	spec.PoolRBD:     "a ceph block that has pool, monitors, user and key",
	spec.PoolLogical: `volume_group = "NAME"`,
}

// poolTypeField reads a pool's type, and knows what other tools call it.
func poolTypeField() field[spec.Pool] {
	f := enumField("type", spec.PoolTypes(), plannedPoolTypes, func(p *spec.Pool) *spec.PoolType { return &p.Type })
	readEnum := f.set
	meant := map[string]spec.PoolType{
		"ceph": spec.PoolRBD, "lvm": spec.PoolLogical, "nfs": spec.PoolDir, "cephfs": spec.PoolDir,
	}
	f.set = func(a *arg, p *spec.Pool) {
		s, ok := a.text()
		if t := meant[strings.ToLower(s)]; t != "" {
			a.invalid("Types have libvirt's names. For %q, write type = %q with %s.", s, t, poolForms[t])
		} else if ok {
			readEnum(a, p)
		}
	}
	return f
}

// locatePool sets the path of a pool, which path, volume_group and the ceph block all stand for.
func (a *arg) locatePool(p *spec.Pool, at string) {
	if p.Path != "" && spec.CanonicalPath(p.Path) != spec.CanonicalPath(at) {
		a.fail("Two places for a pool", "A pool has only one of path, volume_group and a ceph block. This one names "+
			"both %q and %q.", p.Path, at)
	}
	p.Path = at
}

func setPoolPath(a *arg, p *spec.Pool) {
	var dir string
	textField(a.name, func(s *string) *string { return s }).set(a, &dir)
	switch t := spec.PoolTypeAt(spec.CanonicalPath(dir)); {
	case a.failed, a.null:
	case t != spec.PoolDir:
		a.invalid("%q is no directory for files. Instead of path, write type = %q with %s.", dir, t, poolForms[t])
	case !path.IsAbs(dir):
		a.invalid("The path of a pool is absolute, this is %q.", dir)
	default:
		a.locatePool(p, dir)
	}
}

// volumeGroupName matches the names that LVM accepts.
var volumeGroupName = lazy.Regexp(`^[\w+.][\w+.-]*$`)

func setVolumeGroup(a *arg, p *spec.Pool) {
	written, ok := a.text()
	switch name := strings.TrimPrefix(written, "/dev/"); {
	case !ok:
	case len(name) > 127 || !volumeGroupName().MatchString(name) || spec.PoolTypeAt("/dev/"+name) != spec.PoolLogical:
		a.invalid("volume_group is the name of a volume group as `vgs` lists it, such as \"vg0\"; this is %q.", written)
	default:
		a.locatePool(p, "/dev/"+name)
	}
}

// checkPoolType requires a pool's type to agree with the rest of its block, and makes a Ceph pool shared.
func (c *checker) checkPoolType(p *spec.Pool) {
	declared, found := cmp.Or(p.Type, spec.PoolDir), spec.PoolTypeAt(p.Path)
	switch {
	case p.Path == "", declared == spec.PoolRBD && p.Ceph == nil:
		c.fail("path", "Missing argument", "A pool of type %q needs %s.", declared, poolForms[declared])
	case declared != found:
		c.fail("type", "Wrong type of pool", "A pool of type %q needs %s. For %s, write type = %q.",
			declared, poolForms[declared], p.Path, found)
	case p.Ceph == nil, p.Shared:
	case c.ev.replay != nil || c.block.content.attr(c.block.kind.schema(), "shared") != nil:
		c.fail("shared", "A Ceph pool is shared", "All hosts reach the same Ceph pool, so shared can only be true.")
	default:
		p.Shared = true
	}
}

func (c *checker) checkPool(p *spec.Pool) {
	c.checkPoolType(p)
	if p.Shared && p.Cache == spec.CacheWriteback {
		c.fail("cache", "A shared pool can't be cached",
			"After a migration the guest would read stale blocks. Remove cache, or write \"none\".")
	}
	if !p.Traits().Clones && (p.ImageRetention != 0 || p.ImageCacheLimit != 0) {
		c.fail("type", "No images are cached in this pool", "The images of its guests are cached in %s. Move "+
			"image_retention and image_cache_limit to a pool block with that path.", libvirtImageDir)
	}
	if p.ImageCacheLimit >= hugeDisk {
		c.warnSize("image_cache_limit", p.ImageCacheLimit, gibibyte)
	}
}
