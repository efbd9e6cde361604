package distro

import (
	"fmt"
	"strings"

	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// SetUpLeases returns the commands that make a host's guests depend on leases in a shared directory, one on each line.
// They can be repeated. hostID must be this host's alone.
//
// sanlock runs as root like libvirt, which creates the files, so that a file server treats both alike. libvirt joins
// the lockspace only when it starts, which after a crash can take three minutes.
func (h Host) SetUpLeases(dir string, hostID int) string {
	write := func(file string, lines ...string) string {
		for i, line := range lines {
			lines[i] = advise.Quote(line)
		}
		return `printf '%s\n' ` + strings.Join(lines, " ") + " >" + file
	}
	const units = "/etc/systemd/system/"
	commands := []string{
		h.Install(Sanlock),
		"mkdir -p " + advise.Quote(dir) + " " + units + "{sanlock,libvirtd,virtqemud}.service.d",
		write(units+"sanlock.service.d/leases.conf", "[Unit]", "Wants=wdmd.service", "After=wdmd.service",
			"[Service]", "ExecStart=", "ExecStart=/usr/sbin/sanlock daemon -w 1 -U root -G root"),
		write(units+"libvirtd.service.d/leases.conf", "[Unit]", "Wants=sanlock.service", "After=sanlock.service",
			fmt.Sprintf("RequiresMountsFor=%q", strings.ReplaceAll(dir, "%", "%%"))),
		"cp " + units + "{libvirtd,virtqemud}.service.d/leases.conf",
		write("/etc/libvirt/qemu-sanlock.conf",
			"auto_disk_leases = 1", `disk_lease_dir = "`+dir+`"`, fmt.Sprint("host_id = ", hostID)),
		`sed -i '/^lock_manager/d' ` + QEMUConfig + ` && echo 'lock_manager = "sanlock"' >>` + QEMUConfig,
		"systemctl daemon-reload",
	}
	if h.system.Security == hypervisor.SecuritySELinux { // Both are off by default, and no guest would start.
		commands = append(commands, "setsebool -P virt_use_sanlock=on sanlock_use_nfs=on")
	}
	return strings.Join(commands, "\n")
}
