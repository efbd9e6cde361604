package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/klauspost/compress/zstd"

	"github.com/novaplan/novaplan/spec"
)

// A snapshot is a magic line, one byte of format version, and a zstd stream of rows: length (4 bytes, big
// endian) and CBOR. The last row holds the SHA-256 of all rows before it. Rows come in a fixed
// order, tables by key, so equal states give equal bytes.
const (
	snapshotMagic   = "novaplan record\n"
	snapshotVersion = 1
	maxRow          = 64 << 20
	snapshotWindow  = 256 << 10 // Rows resemble their neighbours, and a reader keeps this much in the processor's cache.
)

type snapshotHead struct {
	Level       uint32       `json:"level"`
	Mode        Mode         `json:"mode"`
	ClusterID   string       `json:"cluster_id"`
	Fleet       string       `json:"fleet"`
	Index       uint64       `json:"index"`
	Term        uint64       `json:"term"`
	Time        time.Time    `json:"time,omitzero"`
	ClockJump   time.Time    `json:"clock_jump,omitzero"`
	Approvals   uint64       `json:"approvals"`
	LastEvent   uint64       `json:"last_event"`
	Revision    uint64       `json:"revision"`
	TokensBegun bool         `json:"tokens_begun,omitempty"`
	Incomplete  bool         `json:"incomplete,omitempty"`
	Settings    Settings     `json:"settings,omitzero"`
	Epoch       uint64       `json:"epoch,omitempty"`
	TurnedFrom  []time.Time  `json:"turned_from,omitempty"`
	Roll        *Roll        `json:"roll,omitempty"`
	Site        *Site        `json:"site,omitempty"`
	Authority   *Authority   `json:"authority,omitempty"`
	Restoration *Restoration `json:"restoration,omitempty"`
	// Since levelDefaults:
	Departures uint64 `json:"departures,omitempty"`
}

const (
	tableHead = "head"
	tableEnd  = "end"
)

// Snapshot writes all of st to w, a row at a time.
func Snapshot(st State, w io.Writer) error {
	if _, err := io.WriteString(w, snapshotMagic+string(rune(snapshotVersion))); err != nil {
		return err
	}
	zw, err := zstd.NewWriter(w,
		zstd.WithEncoderConcurrency(1), zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithWindowSize(snapshotWindow))
	if err != nil {
		return err
	}
	buffered := bufio.NewWriterSize(zw, 64<<10)
	sum := sha256.New()
	if err := writeRows(st, io.MultiWriter(buffered, sum)); err != nil {
		return err
	}
	end, err := encoder.Marshal(sum.Sum(nil))
	if err != nil {
		return err
	}
	if err := (&rowWriter{w: buffered}).write(tableEnd, "", cbor.RawMessage(end)); err != nil {
		return err
	}
	return errors.Join(buffered.Flush(), zw.Close())
}

// Digest identifies a state by its content. It is the hex SHA-256 of the rows of its snapshot.
func Digest(st State) string {
	sum := sha256.New()
	if err := writeRows(st, sum); err != nil {
		panic(fmt.Sprintf("state: a digest can't fail: %v", err)) // only a type that CBOR can't hold
	}
	return hex.EncodeToString(sum.Sum(nil))
}

func writeRows(st State, out io.Writer) error {
	w := &rowWriter{w: out}
	h := snapshotHead{
		Level: st.Level, Mode: st.Mode, ClusterID: st.ClusterID, Fleet: st.Fleet, Index: st.Index, Term: st.Term,
		Time: st.Time, ClockJump: st.ClockJump, Approvals: st.Approvals, LastEvent: st.LastEvent, Revision: st.Revision,
		TokensBegun: st.TokensBegun, Incomplete: st.Incomplete, Settings: st.Settings, Epoch: st.Epoch,
		TurnedFrom: st.TurnedFrom, Roll: st.Roll, Site: st.Site, Authority: st.Authority,
		Restoration: st.Restoration, Departures: st.Departures,
	}
	if err := w.write(tableHead, "", h); err != nil {
		return err
	}
	for _, t := range tables() {
		if err := t.write(st, w); err != nil {
			return fmt.Errorf("snapshot: %s: %w", t.name, err)
		}
	}
	return nil
}

// table writes and reads one Map of the State. read collects the rows, and done builds the Map from them.
type table struct {
	name  string
	write func(State, *rowWriter) error
	read  func(key string, data []byte) error
	done  func(*State)
}

// tables returns the tables in the order in which they are written, which is part of the format.
func tables() []table {
	return []table{
		tableOf("chunk", func(st *State) *Map[*Chunk] { return &st.Chunks }),
		tableOf("revision", func(st *State) *Map[*Revision] { return &st.Revisions }),
		tableOf("host", func(st *State) *Map[*Host] { return &st.Hosts }),
		tableOf("instance", func(st *State) *Map[*Instance] { return &st.Instances }),
		tableOf("operation", func(st *State) *Map[*Operation] { return &st.Operations }),
		tableOf("trash", func(st *State) *Map[*Trash] { return &st.Trash }),
		tableOf("life", func(st *State) *Map[uint32] { return &st.Lives }),
		tableOf("event", func(st *State) *Map[*Event] { return &st.History }),
		tableOf("token", func(st *State) *Map[*Token] { return &st.Tokens }),
		tableOf("plan", func(st *State) *Map[*PendingPlan] { return &st.Plans }),
		tableOf("request", func(st *State) *Map[*Request] { return &st.Requests }),
		tableOf("image", func(st *State) *Map[*CachedImage] { return &st.Images }),
		tableOf("snapshot", func(st *State) *Map[*DiskSnapshot] { return &st.Snapshots }),
		tableOf("revoked_certificate", func(st *State) *Map[*RevokedCertificate] { return &st.RevokedCertificates }),
		tableOf("volume", func(st *State) *Map[*Volume] { return &st.Volumes }),
		tableOf("shelved", func(st *State) *Map[*Shelved] { return &st.Shelved }),
		tableOf("session", func(st *State) *Map[*Session] { return &st.Sessions }),
		tableOf("object", func(st *State) *Map[*Object] { return &st.Objects }),
		tableOf("backup", func(st *State) *Map[*Backup] { return &st.Backups }),
		tableOf("forgotten", func(st *State) *Map[uint64] { return &st.Forgotten }),
		tableOf("placement", func(st *State) *Map[*Placement] { return &st.Placements }),
		tableOf("history_part", func(st *State) *Map[*HistoryPart] { return &st.HistoryParts }),
		tableOf("receiver", func(st *State) *Map[*Receiver] { return &st.Receivers }),
		tableOf("pool_manager", func(st *State) *Map[*PoolManager] { return &st.PoolManagers }),
		tableOf("pool_identity", func(st *State) *Map[*PoolIdentity] { return &st.PoolIdentities }),
		tableOf("firmware", func(st *State) *Map[*Firmware] { return &st.Firmware }),
		tableOf("enrolled", func(st *State) *Map[*Enrolled] { return &st.Enrolled }),
		tableOf("join_token", func(st *State) *Map[*JoinToken] { return &st.JoinTokens }),
		tableOf("host_keys", func(st *State) *Map[string] { return &st.HostKeys }),
		tableOf("config_block", func(st *State) *Map[*ConfigBlock] { return &st.ConfigBlocks }),
		tableOf("replica", func(st *State) *Map[*Replica] { return &st.Replicas }),
		tableOf("awaited", func(st *State) *Map[uint64] { return &st.Awaited }),
		tableOf("stopped_disk", func(st *State) *Map[*RecordedStop] { return &st.StoppedDisks }),
		tableOf("unfinished_backup", func(st *State) *Map[*UnfinishedBackup] { return &st.Unfinished }),
	}
}

func tableOf[V any](name string, in func(*State) *Map[V]) table {
	var rows mapBuilder[V]
	decodeValue := newRowDecoder[V]()
	return table{
		name: name,
		write: func(st State, w *rowWriter) error {
			for key, v := range in(&st).All() {
				if err := w.write(name, key, v); err != nil {
					return fmt.Errorf("%s: %w", key, err)
				}
			}
			return nil
		},
		read: func(key string, data []byte) error {
			v, err := decodeValue(data)
			if err != nil {
				return fmt.Errorf("%s %s: %w", name, key, err)
			}
			rows.add(key, v)
			return nil
		},
		done: func(st *State) { *in(st) = rows.build() },
	}
}

// Restored is the inverse of Snapshot. An unknown format or field yields ErrNewer, and any other defect ErrCorrupt.
func Restored(r io.Reader) (State, error) { return RestoredWith(r, func(a, b func()) { a(); b() }) }

// RestoredWith is Restored with two independent parts. runBoth must run them, and may do so at the same time.
func RestoredWith(r io.Reader, runBoth func(a, b func())) (State, error) {
	st, err := readSnapshot(r)
	if err != nil {
		return State{}, err
	}
	return st.rebuildDerived(runBoth)
}

// readSnapshot decodes the rows and checks their SHA-256, which makes the checksum of zstd redundant.
func readSnapshot(r io.Reader) (State, error) {
	start := make([]byte, len(snapshotMagic)+1)
	if _, err := io.ReadFull(r, start); err != nil || string(start[:len(snapshotMagic)]) != snapshotMagic {
		return State{}, fmt.Errorf("not a snapshot of a record: %w", ErrCorrupt)
	}
	if v := start[len(snapshotMagic)]; v != snapshotVersion {
		return State{}, fmt.Errorf("snapshot format %d: %w", v, ErrNewer)
	}
	zr, err := zstd.NewReader(r, zstd.WithDecoderConcurrency(1), zstd.IgnoreChecksum(true))
	if err != nil {
		return State{}, err
	}
	defer zr.Close()
	st, err := readRows(zr)
	if err != nil {
		return State{}, fmt.Errorf("snapshot: %w", err)
	}
	return st, nil
}

func readRows(r io.Reader) (State, error) {
	st, sum := State{}, sha256.New()
	headed := false
	readers := map[string]func(string, []byte) error{}
	readers[tableHead] = func(_ string, data []byte) error {
		headed = true
		return readHead(&st, data)
	}
	all := tables()
	for _, t := range all {
		readers[t.name] = t.read
	}
	for rows := (rowReader{r: r, sum: sum}); ; {
		next, err := rows.read()
		if err != nil {
			return State{}, err
		}
		if !headed && next.table != tableHead {
			return State{}, fmt.Errorf("no head: %w", ErrCorrupt)
		}
		if next.table == tableEnd {
			for _, t := range all {
				t.done(&st)
			}
			return st, checkEnd(next.value, sum)
		}
		read := readers[next.table]
		if read == nil {
			return State{}, fmt.Errorf("table %q: %w", next.table, ErrNewer)
		}
		if err := read(string(next.key), next.value); err != nil {
			return State{}, err
		}
	}
}

func readHead(st *State, data []byte) error {
	var h snapshotHead
	if err := decode(data, &h); err != nil {
		return err
	}
	if h.Level > Level {
		return fmt.Errorf("level %d is needed, this novaplan has %d: %w", h.Level, Level, ErrNewer)
	}
	st.Level, st.Mode, st.ClusterID, st.Fleet, st.Index, st.Term = h.Level, h.Mode, h.ClusterID, h.Fleet,
		h.Index, h.Term
	st.Time, st.ClockJump = h.Time, h.ClockJump
	st.Approvals, st.LastEvent, st.Revision = h.Approvals, h.LastEvent, h.Revision
	st.TokensBegun, st.Incomplete, st.Settings = h.TokensBegun, h.Incomplete, h.Settings
	st.Epoch, st.TurnedFrom, st.Roll, st.Site = h.Epoch, h.TurnedFrom, h.Roll, h.Site
	st.Authority = h.Authority
	st.Restoration, st.Departures = h.Restoration, h.Departures
	return nil
}

func checkEnd(value []byte, sum hash.Hash) error {
	var want []byte
	if err := decode(value, &want); err != nil {
		return err
	}
	if !bytes.Equal(want, sum.Sum(nil)) {
		return fmt.Errorf("checksum: %w", ErrCorrupt)
	}
	return nil
}

// rebuildDerived rebuilds the data that a snapshot omits: the desired spec and the lookup tables.
func (st State) rebuildDerived(runBoth func(a, b func())) (State, error) {
	if st.Revision == 0 {
		return st.Reindex(), nil
	}
	if _, ok := st.RevisionByNumber(st.Revision); !ok {
		return State{}, fmt.Errorf("revision %d is missing: %w", st.Revision, ErrCorrupt)
	}
	var (
		indexed State
		desired *Desired
		err     error
	)
	runBoth(func() { indexed = st.Reindex() }, func() {
		var wanted *spec.Spec
		if wanted, err = st.decodeHeads(); err == nil {
			desired = NewDesired(wanted)
		}
	})
	if err != nil {
		return State{}, err
	}
	st.Desired, indexed.Desired = desired, desired
	if indexed.Hosts.Len() > st.Hosts.Len() { // Reindex has added hosts, whose names it takes from the spec.
		return st.Reindex(), nil
	}
	return indexed, nil
}
