package metrics

import "github.com/novaplan/novaplan/cluster/state"

var descRollHosts = gauge("roll_hosts", "Hosts of the roll in progress, by stage; all 0 if there is none.", "stage")

func collectRoll(roll *state.Roll, set setter) {
	stages := map[state.RollStage]int{
		state.RollWaiting: 0, state.RollDraining: 0, state.RollEmpty: 0, state.RollBack: 0, state.RollDone: 0,
		state.RollSkipped: 0,
	}
	if roll != nil {
		for i := range roll.Hosts {
			stages[roll.Hosts[i].Stage]++
		}
	}
	for stage, n := range stages {
		set(descRollHosts, float64(n), string(stage))
	}
}
