package foundxml

import (
	"strings"

	"github.com/novaplan/novaplan/internal/xmlpatch"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// diskObstacles returns the obstacles that come with the disks in <qemu:commandline>.
func diskObstacles(options []xmlpatch.Option) (o obstacles) {
	for _, opt := range options {
		if what := opt.Value; opt.IsDisk() {
			if paths := opt.Paths(); len(paths) > 0 {
				what = paths[0]
			} else if strings.ContainsAny(what, ":{") { // The address of a server may have a password.
				what = "of " + opt.Name
			}
			o.add("its qemu:commandline has the disk "+what+", which libvirt can't copy",
				"make it a <disk> with `virsh edit`", hypervisor.CanMove, hypervisor.CanCopyDisks)
		}
	}
	return o
}

func (t *ties) checkCommandLine(root *xmlpatch.Element) {
	options := xmlpatch.ReadOptions(root)
	t.obstacles = append(t.obstacles, diskObstacles(options)...)
	for _, opt := range options {
		switch {
		case opt.IsDisk():
		case opt.IsPortable():
			for _, file := range opt.Paths() {
				t.need(NeedFile, file)
			}
		default:
			t.tie("its qemu:commandline has " + strings.Join(append([]string{opt.Name}, opt.Paths()...), " ") +
				", which may not work on another host")
		}
	}
	for _, env := range root.Child("*:commandline").All("*:env") {
		t.checkPaths(env)
	}
}
