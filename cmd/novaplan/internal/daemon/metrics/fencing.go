package metrics

import "github.com/novaplan/novaplan/cluster/state"

var (
	descFencing      = gauge("fencing_enabled", "Whether silent hosts are fenced and evacuated unasked.")
	descFenceStage   = gauge("host_fence_stage", "Always 1; the stage of a host's fencing, or up.", "host", "stage")
	descFenceable    = gauge("host_fenceable", "Whether all fence devices of some level passed their check.", "host")
	descMayBeOff     = gauge("host_may_be_off", "Whether a drain or a roll has emptied the host.", "host")
	descFenceFailing = gauge("host_fence_devices_failing", "Fence devices that failed their last check.", "host")
)

func collectFencing(st state.State, set setter) {
	whole := st.Whole()
	set(descFencing, oneIf(whole.Fencing.Enabled))
	for i := range whole.Hosts {
		h := &whole.Hosts[i]
		devices, failing := st.FenceDevices(h), 0.0
		for _, d := range devices {
			failing += oneIf(d.Problem != "")
		}
		set(descFenceStage, 1, h.Name, string(st.FencingOf(h).Stage))
		set(descFenceable, oneIf(state.FenceObstacle(devices) == ""), h.Name)
		set(descFenceFailing, failing, h.Name)
		set(descMayBeOff, oneIf(st.MayBeOff(h)), h.Name)
	}
}
