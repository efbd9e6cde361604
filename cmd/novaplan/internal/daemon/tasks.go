package daemon

import (
	"context"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/fitness"
	"github.com/novaplan/novaplan/internal/task"
)

// All background work of a server is a row in this file, or in reconcile.Controller.Lead. A loop that has nothing to do
// under this member's file returns at once, and isn't listed.

// processTasks run from the start of the process.
func (s *server) processTasks() []task.Task {
	feedWatchdog := func(ctx context.Context) { s.notify.feedWatchdog(ctx, s.isAlive) }
	return append(s.auditTasks(), []task.Task{
		{Name: "leadership", About: "runs the controller when this server leads", Loop: s.followLeadership,
			IsVital: true},
		{Name: "watchdog", About: "feeds systemd's watchdog", Loop: task.Forever(feedWatchdog),
			Every: s.notify.watchdog / 2},
		{Name: "revocations", About: "disconnects revoked certificates", Loop: task.Forever(s.disconnectRevoked)},
		{Name: "notifications", About: "serves the notify blocks", Loop: task.Forever(s.sendNotifications)},
		{Name: "keys", About: "reads the key file for secrets", Loop: task.Forever(s.pollKeys), Every: keyPollInterval,
			Advice: "let the server read that file, or copy it from another server"},
		{Name: "fleet-config", About: "shares the fleet's blocks of server.hcl", Loop: task.Forever(s.keepFleetConfig),
			HasOwnAlert: true},
		{Name: "repository-probe", About: "tries the branch, unless this server leads",
			Loop: task.Forever(s.probeRepository), Every: probeInterval, HasOwnAlert: true},
		{Name: "uploads", About: "keeps a copy of each uploaded image", Loop: task.Forever(s.uploads.Run),
			Advice: "make room in data_dir, and start the server that has the image, or upload it again"},
		{Name: "downloads", About: "deletes tenants' unused downloads", Loop: task.Forever(s.sweepImages)},
	}...)
}

// memberTasks run once the member has a record, whether it leads or not.
func (s *server) memberTasks() []task.Task {
	return []task.Task{
		{Name: "operation-metrics", About: "counts finished operations", Loop: task.Forever(s.countOperations)},
		{Name: "leader-contact", About: "notes when another server led", Round: s.noteOtherLeader, Every: time.Second},
		{Name: "spec-dir", About: "watches spec_dir", Loop: task.Forever(s.watchSpec)},
		{Name: "token-use", About: "records when tokens were used", Loop: task.Forever(s.tokenUses.Run),
			HasOwnAlert: true}, // It fails without a leader.
		{Name: "dhcp-files", About: "writes the files for dnsmasq", Loop: task.Forever(s.keepDHCPFiles),
			Advice: "let the server write to the folder dhcp in its data_dir"},
		{Name: "certificate", About: "renews this server's certificate", Loop: task.Forever(s.keepCertificate),
			Every: s.renewalInterval(), HasOwnAlert: true},
		{Name: "known-hosts", About: "writes the SSH keys of hosts", Loop: task.Forever(s.keepKnownHosts),
			Advice: "let the server write to the file that the error names"},
		{Name: "archives", About: "saves archives of the record", Loop: task.Forever(s.runArchiver),
			Advice: "on that server, make the folder with `install -d -m 0700 -o novaplan -g novaplan FOLDER`, " +
				"add ReadWritePaths=FOLDER under [Service] with `systemctl edit novaplan`, and restart it"},
		{Name: "self-check", About: "checks that this server could lead", Loop: task.Forever(s.checkSelf),
			Every: fitness.Interval},
		{Name: "backup-check", About: "checks that backups would work from here",
			Loop: task.Forever(s.logBackupProblems), Every: backupCheckInterval},
	}
}

// leaderTasks run beside a leader's controller, which stop ends.
func (s *server) leaderTasks(active *activeController, stop context.CancelCauseFunc) []task.Task {
	sample := func(ctx context.Context) { s.sampleUsage(ctx, active) }
	abort := func(ctx context.Context) { s.endAfterAbort(ctx, active, stop) }
	return []task.Task{
		{Name: "repository", About: "fetches the followed branch", Loop: task.Forever(s.followRepository),
			HasOwnAlert: true},
		{Name: "usage", About: "samples what guests use", Loop: task.Forever(sample), Every: s.conf.UsageInterval},
		{Name: "volume-uploads", About: "copies volumes to images", Loop: task.Forever(s.newCloud().RunVolumeUploads)},
		{Name: "outlook", About: "works out what a host's loss would do", Round: s.refreshOutlook, Every: time.Minute},
		{Name: "member-tasks", About: "asks the other servers about their tasks", Loop: s.pollTasks,
			Every: taskPollInterval},
		{Name: "abort", About: "restarts the controller after an abort", Loop: task.Forever(abort)},
	}
}

// settledLeaderTasks run on a leader once the record has its settings.
func (s *server) settledLeaderTasks() []task.Task {
	return []task.Task{
		{Name: "reseal", About: "seals secrets again with a new key", Loop: s.resealSecrets, IsVital: true,
			Advice: "keep the old key until it works, and compare keys with `novaplan operator raft list`"},
	}
}
