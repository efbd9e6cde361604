//go:build lab

package e2e

// Reasons that several edits share.
const (
	onlyAnEvent = "it is an event in the guest's life, and leaves no state on the host"
	onlyNextJob = "it only tunes a job, and novaplan sets its own values for each"
	isForeign   = "it makes an object that no guest of novaplan's uses"
)

// handEdits has a row for each command that can be tried in the lab, and a second where --live and --config differ.
var handEdits = []handEdit{
	// The definition.
	{do: `edit "s/<on_reboot>restart/<on_reboot>destroy/" edit $D`},
	{do: `virsh define <(virsh dumpxml --inactive $D |
		sed "s/ cache='[a-z]*'//; s/<driver name='qemu'/& cache='unsafe'/")`},
	{do: `virsh attach-device $D --config <(echo "<watchdog model='i6300esb'/>")`},
	{do: `virsh attach-device $D --live <(echo "<input type='mouse' bus='virtio'/>")`},
	{do: `virsh detach-device $D --config <(virsh dumpxml --inactive $D | sed -n '/<rng/,/<\/rng>/p')`},
	{do: `virsh update-device $D --config <(virsh dumpxml --inactive $D |
		sed -n "/<interface/,/<\/interface>/{s/<model /<mtu size='1400'\/>&/; p}")`},
	{do: `virsh vol-create-as $POOL extra 1M; virsh attach-disk $D $(dirname $ROOT)/extra vdx --config`,
		undo: `virsh detach-disk $D vdx --config; virsh vol-delete extra $POOL`},
	{do: `virsh dumpxml --inactive $D >$TMP/d; virsh detach-disk $D vda --config`, undo: `virsh define $TMP/d`},
	{do: `virsh attach-interface $D bridge br0 --model virtio --config`},
	{do: `virsh attach-interface $D bridge br0 --model virtio --live`},
	{do: `virsh detach-interface $D network --mac $MAC --config`},
	{do: `drive=$(virsh -q domblklist --details $D | awk '$2 == "cdrom" { print $3 }')
		virsh change-media $D $drive --eject --config`},
	{do: `virsh autostart $D`},
	{do: `virsh blkdeviotune $D vda --total-iops-sec 100 --config`},
	{do: `virsh blkdeviotune $D vda --total-iops-sec 100 --live`},
	{do: `virsh blkiotune $D --weight 300 --config`},
	{do: `virsh desc $D --config "edited by hand"`},
	{do: `virsh metadata $D https://example.org/notes --key notes --set '<note/>' --config`},
	{do: `virsh domif-setlink $D $MAC down --config`},
	{do: `virsh domif-setlink $D $MAC down`},
	{do: `virsh domiftune $D $MAC --inbound 1000 --config`},
	{do: `virsh iothreadadd $D 9 --config`},
	{do: `virsh iothreadadd $D 9 --config; virsh iothreadpin $D 9 0 --config`},
	{do: `virsh iothreadadd $D 9 --live; virsh iothreadset $D 9 --poll-max-ns 100 --live`},
	{do: `virsh iothreadadd $D 9 --config; virsh iothreaddel $D 9 --config`, harmless: "it takes an edit back"},
	{do: `virsh memtune $D --soft-limit 100000 --config`},
	{do: `virsh numatune $D --mode preferred --nodeset 0 --config`},
	{do: `virsh perf $D --enable cpu_clock --config`},
	{do: `virsh set-lifecycle-action $D reboot destroy --config`},
	{do: `virsh setmaxmem $D 256M --config`},
	{do: `virsh setmem $D 96M --config`},
	{do: `virsh setvcpus $D 2 --config`},
	{do: `virsh setvcpus $D 2 --live`},
	{do: `virsh setvcpu $D 1 --enable --config`},
	{do: `virsh vcpupin $D 0 0 --config`},
	{do: `virsh emulatorpin $D 0 --config`},
	{do: `virsh undefine $D`},
	{do: `virsh dumpxml $D >$TMP/d; virsh destroy $D; virsh undefine $D; virsh create $TMP/d`},
	{do: `virsh domrename $D other`, undo: `virsh domrename other $D`, isOff: true, byStatus: true},

	// Power and place.
	{do: `virsh destroy $D`},
	{do: `virsh shutdown $D; until virsh domstate $D | grep -q 'shut off'; do sleep 0.2; done`},
	{do: `virsh start $D`, isOff: true},
	{do: `virsh suspend $D`},
	{do: `virsh suspend $D; virsh resume $D`, harmless: "it runs again"},
	{do: `virsh reset $D`, harmless: onlyAnEvent},
	{do: `virsh reboot $D`, harmless: onlyAnEvent},
	{do: `virsh inject-nmi $D`, harmless: onlyAnEvent},
	{do: `virsh send-key $D KEY_A`, harmless: onlyAnEvent},
	{do: `virsh managedsave $D`},
	{do: `virsh managedsave $D; virsh managedsave-remove $D`},
	{do: `virsh managedsave $D; edit "s/<on_reboot>restart/<on_reboot>destroy/" managedsave-edit $D`},
	{do: `virsh managedsave $D; virsh managedsave-define $D <(virsh managedsave-dumpxml $D) --paused`},
	{do: `virsh save $D /var/lib/libvirt/state`},
	{do: `s=/var/lib/libvirt/state; virsh save $D $s; virsh restore $s`, harmless: "it runs again, as it was"},
	{do: `s=/var/lib/libvirt/state; virsh save $D $s; virsh save-image-define $s <(virsh save-image-dumpxml $s)
		edit "s/<on_reboot>restart/<on_reboot>destroy/" save-image-edit $s; virsh restore $s`},
	{do: `virsh migrate --offline --persistent --undefinesource $D $OTHER`, isOff: true,
		undo: `virsh -c $OTHER migrate --offline --persistent --undefinesource $D $HERE`},
	{do: `virsh migrate-setspeed $D 100`, harmless: onlyNextJob},
	{do: `virsh migrate-setmaxdowntime $D 500`, harmless: onlyNextJob},
	{do: `virsh migrate-compcache $D --size 67108864`, harmless: onlyNextJob},
	{do: `virsh guest-agent-timeout $D --timeout 30`, harmless: "it lasts until the guest stops, and only limits a wait"},
	{do: `virsh domblkthreshold $D vda 100M`, harmless: "it only asks for an event"},
	{do: `virsh dommemstat $D --period 10 --live`, harmless: "it only sets how often the guest reports its memory"},

	// Disks.
	{do: `virsh blockresize $D vda 160M`, undo: `virsh blockresize $D vda 128M`},
	{do: `virsh vol-resize $ROOT 160M`, undo: `virsh vol-resize $ROOT 128M --shrink`, isOff: true},
	{do: `virsh snapshot-create-as $D s --disk-only --no-metadata`,
		undo: `virsh blockcommit $D vda --active --shallow --pivot --wait; virsh pool-refresh $POOL
			virsh vol-delete ${ROOT%.*}.s`},
	{do: `virsh snapshot-create-as $D s --disk-only --no-metadata
		virsh blockcommit $D vda --active --shallow --pivot --wait
		virsh pool-refresh $POOL; virsh vol-delete ${ROOT%.*}.s`, harmless: "the guest is back on its own disk"},
	{do: `virsh blockcopy $D vda $ROOT.copy --transient-job --shallow --wait`,
		undo:     `virsh blockjob $D vda --abort; virsh pool-refresh $POOL; virsh vol-delete $ROOT.copy`,
		harmless: "the guest stays on its disk until a pivot, which is seen as a snapshot is"},
	{do: `virsh blockcopy $D vda $ROOT.copy --transient-job --shallow --wait; virsh blockjob $D vda --pivot`,
		undo: `virsh blockcopy $D vda $ROOT --transient-job --shallow --reuse-external --wait --pivot
			virsh pool-refresh $POOL; virsh vol-delete $ROOT.copy`},
	{do: `virsh snapshot-create $D <(echo '<domainsnapshot><name>s</name></domainsnapshot>')
		edit "s/<name>s<.name>/&<description>d<\/description>/" snapshot-edit $D s; virsh snapshot-current $D s`,
		undo: `virsh snapshot-delete $D s`, isOff: true, harmless: "an internal snapshot changes no content"},
	{do: `virsh snapshot-create-as $D s; virsh snapshot-revert $D s; virsh snapshot-delete $D s`, isOff: true,
		harmless: "what a disk holds is its guest's matter"},
	{do: `virsh checkpoint-create-as $D a --diskspec vda; virsh checkpoint-delete $D a
		virsh checkpoint-create $D <(echo '<domaincheckpoint><name>b</name></domaincheckpoint>')
		edit "s/<name>b<.name>/&<description>d<\/description>/" checkpoint-edit $D b`,
		undo: `virsh checkpoint-delete $D b`, harmless: "a bitmap changes no content, and backups check their own"},
	{do: `virsh backup-begin $D <(echo "<domainbackup mode='pull'><server transport='unix' socket='/run/libvirt/b'/>
		</domainbackup>"); virsh domjobabort $D`, harmless: "it only reads the disk"},
	{do: `virsh vol-download $ROOT $TMP/root; virsh vol-delete $ROOT`, isOff: true,
		undo: `virsh vol-create-as $POOL $(basename $ROOT) 0 --format raw; virsh vol-upload $ROOT $TMP/root
			virsh pool-refresh $POOL`},
	{do: `virsh vol-download $ROOT $TMP/root; virsh vol-wipe $ROOT`, isOff: true,
		undo: `virsh vol-upload $ROOT $TMP/root; virsh pool-refresh $POOL`},
	{do: `virsh vol-download $ROOT $TMP/root; virsh vol-upload $ROOT $TMP/root`, isOff: true,
		harmless: "what a disk holds is its guest's matter"},
	{do: `virsh vol-clone $ROOT a; v() { echo "<volume><name>$1</name><capacity>1048576</capacity></volume>"; }
		virsh vol-create $POOL <(v b); virsh vol-create-from $POOL <(v c) b --inputpool $POOL`, isOff: true,
		undo: `for v in a b c; do virsh vol-delete $v $POOL; done`, harmless: isForeign},

	// Pools.
	{do: `virsh pool-refresh $POOL; virsh pool-destroy $POOL; virsh pool-build $POOL; virsh pool-start $POOL`,
		harmless: "the pool is as before"},
	{do: `virsh pool-autostart $POOL --disable`, undo: `virsh pool-autostart $POOL`,
		harmless: "novaplan starts the pool of a folder when it needs it"},
	{do: `virsh pool-destroy $POOL`, undo: `virsh pool-start $POOL`,
		harmless: "novaplan starts the pool of a folder when it needs it"},
	{do: `virsh pool-dumpxml $POOL >$TMP/p; virsh pool-destroy $POOL; virsh pool-undefine $POOL`,
		undo:     `virsh pool-define $TMP/p; virsh pool-autostart $POOL; virsh pool-start $POOL`,
		harmless: "the files stay, and novaplan defines the pool of a folder again"},
	{do: `edit "s/<source>/<source> /" pool-edit $POOL`, harmless: "novaplan knows a pool by its path"},
	{do: `p() { echo "<pool type='dir'><name>$1</name><target><path>/var/lib/libvirt/$1</path></target></pool>"; }
		virsh pool-create <(p a) --build; virsh pool-define <(p b); virsh pool-define-as c dir --target /var/lib/libvirt/c
		virsh pool-create-as d dir --target /var/lib/libvirt/d --build; virsh pool-build b; virsh pool-delete b`,
		undo:     `virsh pool-destroy a; virsh pool-destroy d; virsh pool-undefine b; virsh pool-undefine c`,
		harmless: isForeign},

	// Networks and filters.
	{do: `virsh net-autostart own --disable`, undo: `virsh net-autostart own`},
	{do: `virsh net-destroy own`, undo: `virsh net-start own`, isOff: true},
	{do: `virsh net-undefine own`, undo: `virsh net-define <(echo "$NET"); virsh net-autostart own`},
	{do: `virsh net-destroy own; virsh net-undefine own; virsh net-create <(echo "$NET")`, isOff: true,
		undo: `virsh net-define <(echo "$NET"); virsh net-autostart own`},
	{do: `virsh net-destroy own; virsh net-define <(echo "$NET"); virsh net-start own`, isOff: true,
		harmless: "the network is as before"},
	{do: `edit "s/delay='0'/delay='1'/" net-edit own; virsh net-update own add portgroup '<portgroup name="g"/>' --config`,
		undo: `virsh net-define <(echo "$NET")`, harmless: "the network's settings are its owner's, and not in the spec"},
	{do: `virsh nwfilter-define <(virsh nwfilter-dumpxml $FILTER | sed "s/action='drop'/action='accept'/")`,
		byDoctor: true},
	{do: `edit "/<filterref/d; s/action='drop'/action='accept'/" nwfilter-edit $FILTER`, byDoctor: true},
	{do: `virsh nwfilter-binding-delete $(virsh -q domiflist $D | awk '{ print $1 }')`, byDoctor: true},
	{do: `virsh nwfilter-undefine $FILTER`, isOff: true, harmless: "every start writes a guest's filters again"},

	// The claim.
	{do: `virsh secret-undefine $(virsh -q secret-list | awk '/novaplan-owner/ { print $1 }')`},

	// This one lasts, so it comes last.
	{do: `virsh blockpull $D vda --wait`, harmless: "the guest sees the same data, and no longer needs its image"},
}

// untriedCommands holds, by the reason, the commands that change something and have no row.
var untriedCommands = map[string]string{
	"they act inside the guest, through its agent, and novaplan doesn't manage what is there": `
		domfsfreeze domfsthaw domfstrim domtime guestvcpus qemu-agent-command set-user-password set-user-sshkeys`,
	"they need a guest that sleeps; that one doesn't run, and is seen as a suspended one is": `dompmsuspend dompmwakeup`,
	"they need hardware that the lab's guest lacks, and change the definition as detach-device and setmem do": `
		detach-device-alias update-memory-device`,
	"they need cgroups, which the lab's hosts lack, and change cputune as vcpupin does": `schedinfo`,
	"they act on a migration in progress, which plans show":                             `migrate-postcopy`,
	"they go past libvirt, so that libvirt can't tell either":                           `qemu-monitor-command`,
	"they are for other hypervisors or for confidential guests": `
		domsetlaunchsecstate lxc-enter-namespace qemu-attach send-process-signal dom-fd-associate`,
	"they change the host, whose bridges, pages and devices each plan reads anew": `
		allocpages node-memory-tune nodesuspend iface-begin iface-bridge iface-commit iface-define iface-destroy iface-edit
		iface-rollback iface-start iface-unbridge iface-undefine nodedev-autostart nodedev-create nodedev-define
		nodedev-destroy nodedev-detach nodedev-reattach nodedev-reset nodedev-start nodedev-undefine`,
	"they are meant for libvirt's own daemons, which redo them at a guest's next start": `
		net-port-create net-port-delete nwfilter-binding-create`,
	"they change no domain, disk, pool or network": `secret-define secret-set-value`,
}

// readingCommands change nothing.
const readingCommands = `
	backup-dumpxml capabilities cd checkpoint-dumpxml checkpoint-info checkpoint-list checkpoint-parent connect console
	cpu-baseline cpu-compare cpu-models cpu-stats domblkerror domblkinfo domblklist domblkstat domcapabilities domcontrol
	domdirtyrate-calc domdisplay domfsinfo domhostname domid domif-getlink domifaddr domiflist domifstat dominfo
	domjobinfo domlaunchsecinfo domname domstate domstats domuuid domxml-from-native domxml-to-native dump dumpxml echo
	event exit find-storage-pool-sources find-storage-pool-sources-as freecell freepages get-user-sshkeys guestinfo help
	hostname hypervisor-cpu-baseline hypervisor-cpu-compare iface-dumpxml iface-list iface-mac iface-name iothreadinfo
	list managedsave-dumpxml maxvcpus migrate-getmaxdowntime migrate-getspeed net-dhcp-leases net-dumpxml net-event
	net-info net-list net-name net-port-dumpxml net-port-list net-uuid nodecpumap nodecpustats nodedev-dumpxml
	nodedev-event nodedev-info nodedev-list nodeinfo nodememstats nodesevinfo nwfilter-binding-dumpxml
	nwfilter-binding-list nwfilter-dumpxml nwfilter-list pool-capabilities pool-dumpxml pool-event pool-info pool-list
	pool-name pool-uuid pwd qemu-monitor-event quit save-image-dumpxml screenshot secret-dumpxml secret-event
	secret-get-value secret-list snapshot-dumpxml snapshot-info snapshot-list snapshot-parent sysinfo ttyconsole uri
	vcpucount vcpuinfo version vncdisplay vol-download vol-dumpxml vol-info vol-key vol-list vol-name vol-path vol-pool`
