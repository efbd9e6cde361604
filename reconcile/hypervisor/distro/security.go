package distro

import (
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// Obstacle is something in a host's stock security policy that stands between guests and a pool.
type Obstacle struct {
	Problem string
	Fix     string
	// Unverified is set if libvirt can't show whether the fix is applied already. The obstacle is then only a possible
	// explanation for a failure.
	Unverified bool
}

// FindObstacle returns the SELinux or AppArmor restriction that blocks a pool in dir, or nil. label is the directory's
// SELinux context, or "" if that is unknown.
func (h Host) FindObstacle(dir, label string) *Obstacle {
	switch h.system.Security {
	case hypervisor.SecuritySELinux:
		return findSELinuxObstacle(path.Clean(dir), label)
	case hypervisor.SecurityAppArmor:
		return findAppArmorObstacle(path.Clean(dir) + "/")
	}
	return nil
}

// shareBooleans maps the types of file systems that have no labels to the booleans that open them to guests.
var shareBooleans = map[string]string{
	"nfs_t": "virt_use_nfs", "cifs_t": "virt_use_samba", "fusefs_t": "virt_use_fusefs",
}

// poolTypes are the types of directory that need no further rule.
var poolTypes = []string{"virt_image_t", "virt_content_t", "virt_var_lib_t", "svirt_image_t", "cephfs_t"}

// findSELinuxObstacle needs only the directory's type. New files inherit it, and libvirt relabels a guest's disks and
// their backing images whenever it starts the guest.
func findSELinuxObstacle(dir, label string) *Obstacle {
	var kind string
	if parts := strings.Split(label, ":"); len(parts) > 2 {
		kind = parts[2]
	}
	switch boolean := shareBooleans[kind]; {
	case boolean != "":
		return &Obstacle{
			Problem: fmt.Sprintf("SELinux lets guests use this share (%s) only with %s on", kind, boolean),
			Fix:     "setsebool -P " + boolean + " on", Unverified: true,
		}
	case kind == "", slices.Contains(poolTypes, kind):
		return &Obstacle{
			Problem: "SELinux may have refused it", Fix: "ausearch -m avc -ts recent | audit2why", Unverified: true,
		}
	}
	// semanage refuses a literal space. Without -F, restorecon leaves the labels of running guests' disks alone.
	pattern := strings.ReplaceAll(regexp.QuoteMeta(dir), " ", `\s`) + "(/.*)?"
	return &Obstacle{
		Problem: fmt.Sprintf("SELinux labels new disks here %s, and its rules for libvirt expect virt_image_t", kind),
		Fix: fmt.Sprintf("semanage fcontext -a -t virt_image_t %s && mkdir -p %s && restorecon -R %[2]s",
			advise.Quote(pattern), advise.Quote(dir)),
	}
}

// systemPrefixes are the beginnings of paths that virt-aa-helper refuses to put into a guest's profile. They are
// compiled into it, and some lack the final slash there too, so that /libvirt is refused along with /lib.
var systemPrefixes = []string{
	"/bin/", "/boot/", "/etc/", "/initrd", "/lib", "/lost+found/", "/proc/", "/sbin/", "/selinux/",
	"/sys/", "/usr/bin/",
	"/usr/lib", "/usr/local/bin/", "/usr/local/etc/", "/usr/local/lib", "/usr/local/sbin/", "/usr/sbin/", "/usr/share/",
	"/vmlinuz",
}

// privateFolder matches the folders that virt-aa-helper's own profile denies it. Everywhere else it may read files that
// end in .qcow2, .img or .raw, as all of novaplan's disks do.
var privateFolder = lazy.Regexp(`^(/root|/home/[^/]+)/(\.|bin/)`)

func findAppArmorObstacle(dir string) *Obstacle {
	const move = "no local rule overrides this: give the pool another path, such as one below /srv or /var/lib/libvirt"
	for _, prefix := range systemPrefixes {
		if strings.HasPrefix(dir, prefix) {
			return &Obstacle{
				Problem: "AppArmor's virt-aa-helper refuses disks whose path begins with " + prefix, Fix: move,
			}
		}
	}
	switch {
	case strings.ContainsAny(dir, `"[]{}\`):
		return &Obstacle{Problem: `AppArmor misreads paths that contain any of "[]{}\`, Fix: move}
	case privateFolder().MatchString(dir):
		return &Obstacle{
			Problem: "AppArmor's virt-aa-helper may not look for backing images in a home's hidden folders or its bin",
			Fix:     move,
		}
	}
	return &Obstacle{
		Problem: "AppArmor may have refused it", Fix: `journalctl -b -g 'apparmor="DENIED"'`, Unverified: true,
	}
}

// Confine returns the advice for a host whose libvirt uses neither SELinux nor AppArmor.
func (h Host) Confine() string {
	model := "SELinux or AppArmor"
	switch h.system.Family {
	case hypervisor.FamilyArch:
		return "Arch builds libvirt without either: keep guests that need one away, with a zone"
	case hypervisor.FamilyDebian, hypervisor.FamilyUbuntu:
		model = "AppArmor (see aa-status)"
	case hypervisor.FamilyRHEL, hypervisor.FamilyFedora:
		model = "SELinux (see sestatus)"
	}
	return "enable " + model + ", remove security_driver from " + QEMUConfig + ", then " + h.Restart(QEMU)
}
