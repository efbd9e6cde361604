package oneoff

import (
	"fmt"

	"github.com/novaplan/novaplan/planner/internal/backup"
	"github.com/novaplan/novaplan/planner/internal/draft"
	"github.com/novaplan/novaplan/planner/internal/input"
	"github.com/novaplan/novaplan/planner/internal/restore"
	"github.com/novaplan/novaplan/planner/internal/snapshot"
	"github.com/novaplan/novaplan/planner/internal/volume"
	"github.com/novaplan/novaplan/planner/plan"
)

// volumeCommands are the commands that AnswerForVolumes plans, with the words for their refusals.
var volumeCommands = map[plan.AskAction]struct {
	participle string
	answer     func(*input.Given, *volume.Ledger, *draft.Draft, *plan.Ask) error
}{
	plan.AskSnapshot: {"copied", snapshot.TakeVolumeOnRequest},
	plan.AskBackup:   {"backed up", backup.VolumeOnRequest},
	plan.AskRestore:  {"restored", restore.VolumeOnRequest},
	plan.AskRevert:   {"reverted", restore.VolumeOnRequest},
}

func isAboutVolume(ask *plan.Ask) bool {
	return ask.Instance.Kind() == "volume" && volumeCommands[ask.Action].answer != nil
}

// AnswerForVolumes plans the commands that take snapshots and backups of volumes, or restore them. The draft must
// already hold the jobs that create, attach and delete volumes.
func AnswerForVolumes(given *input.Given, volumes *volume.Ledger, out *draft.Draft) {
	for i := range given.Options.Asks {
		ask := &given.Options.Asks[i]
		if ask.Download && ask.Instance.Kind() == "snapshot" {
			snapshot.CopyForDownload(given, out, ask)
		}
		if !isAboutVolume(ask) {
			continue
		}
		command := volumeCommands[ask.Action]
		if err := command.answer(given, volumes, out, ask); err != nil {
			out.Fail(plan.Message{Code: plan.CodeVolume, Address: ask.Instance, Blocks: true,
				Summary: fmt.Sprintf("%s can't be %s: %v", ask.Instance, command.participle, err)})
		}
	}
}
