package spec

// Reach is what a change of an image property does to instances that were built from the image before.
type Reach int

// From nothing to what a guest has next.
const (
	ReachNothing   Reach = iota // it is kept, and nothing here reads it
	ReachPlacement              // it chooses hosts, the next time that one is looked for
	ReachNew                    // only instances that are created from now on have it
	ReachStart                  // a guest has it from its next start
)

var reaches = map[string]Reach{
	"hw_architecture": ReachPlacement, "hw_vm_mode": ReachPlacement, "img_hv_requested_version": ReachPlacement,
	"img_hv_type":     ReachPlacement,
	"hw_machine_type": ReachNew,
	"hw_boot_menu":    ReachStart, "hw_cdrom_bus": ReachStart, "hw_cpu_cores": ReachStart, "hw_cpu_sockets": ReachStart,
	"hw_cpu_threads": ReachStart,
	"hw_disk_bus":    ReachStart, "hw_firmware_type": ReachStart, "hw_input_bus": ReachStart,
	"hw_scsi_model": ReachStart,
	"hw_time_hpet":  ReachStart,
	"hw_vif_model":  ReachStart, "hw_vif_multiqueue_enabled": ReachStart, "hw_video_model": ReachStart,
	"hw_watchdog_action": ReachStart,
	"os_secure_boot":     ReachStart, "os_type": ReachStart,
}

// PropertyReach returns how far a change of an image property reaches.
func PropertyReach(name string) Reach { return reaches[name] }
