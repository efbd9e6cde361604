package distro

import "github.com/novaplan/novaplan/reconcile/hypervisor"

// Driver is a part of libvirt that has a daemon of its own on a modular host.
type Driver string

// The drivers that advice names. Any other hypervisor.Subdriver converts to a Driver too.
const (
	QEMU    Driver = "qemu"
	Storage Driver = "storage"
)

func (d Driver) modularDaemon() string { return "virt" + string(d) + "d" }

// byLayout chooses the text that fits the host's daemons.
func (h Host) byLayout(monolithic, modular string) string {
	switch h.system.Daemons {
	case hypervisor.DaemonsMonolithic:
		return monolithic
	case hypervisor.DaemonsModular:
		return modular
	}
	switch h.system.Family {
	case hypervisor.FamilyRHEL, hypervisor.FamilyFedora, hypervisor.FamilySUSE:
		return either(modular, monolithic)
	}
	return either(monolithic, modular)
}

// Daemon returns the name of the daemon that runs a driver, which is also the name of its systemd service.
func (h Host) Daemon(d Driver) string { return h.byLayout("libvirtd", d.modularDaemon()) }

// Config returns the path of the configuration file of the daemon that runs a driver.
func (h Host) Config(d Driver) string {
	return "/etc/libvirt/" + h.byLayout("libvirtd.conf", d.modularDaemon()+".conf")
}

// Restart returns the command that restarts the daemon of a driver. Guests keep running.
func (h Host) Restart(d Driver) string { return "systemctl restart " + h.Daemon(d) }

// Start returns the command that puts an installed driver to work. libvirtd loads its drivers only when it starts.
func (h Host) Start(d Driver) string {
	return h.byLayout("systemctl restart libvirtd", "systemctl enable --now "+d.modularDaemon()+".socket")
}

// Enable returns the command that has the daemon of a driver start at boot, and not only when somebody connects.
func (h Host) Enable(d Driver) string {
	return h.byLayout("systemctl enable libvirtd.service", "systemctl enable "+d.modularDaemon()+".service")
}

// SetQEMU returns the advice to put a setting, such as `lock_manager = "lockd"`, into force in [QEMUConfig].
func (h Host) SetQEMU(setting string) string {
	return "set " + setting + " in " + QEMUConfig + ", then " + h.Restart(QEMU)
}
