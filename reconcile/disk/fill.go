package disk

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/advise"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/spec"
)

// The source of a volume is fetched and converted as an image is, but nothing of it may stay. Each source therefore has
// a folder of its own in the store. A converted disk goes as soon as its volume is filled, and SweepSources removes the
// rest.

// Title names an image or the source of a volume in messages.
func Title(image spec.Image) string {
	if image.IsOfVolume() {
		return "source of " + image.Address.Short()
	}
	return "image " + image.Name
}

// sourcesFolder returns the folder with the sources of a cluster's volumes. A user's fleets share one store.
func sourcesFolder(dir, cluster string) string {
	return filepath.Join(dir, "sources-"+hashedName(cluster))
}

func sourceFolder(dir, cluster string, file spec.Image) string {
	return filepath.Join(sourcesFolder(dir, cluster), hashedName(spec.WithoutLogins(file.Location)))
}

// SweepSources removes from the store in dir the downloads that no volume waits for, and the conversions of sources
// from which none is being filled. What can't be removed is left for the next sweep.
func SweepSources(dir string, record func() state.State) {
	cluster := record().ClusterID
	folders := entriesLike(sourcesFolder(dir, cluster), "*")
	if len(folders) == 0 {
		return
	}
	st, isInUse := record(), map[string]bool{} // This state knows the operations that have made those folders.
	for _, file := range st.AwaitedSources() {
		_, isMaking := st.Volumes.Get(string(file.Address))
		folder := sourceFolder(dir, cluster, file)
		isInUse[folder] = isInUse[folder] || isMaking
	}
	for _, folder := range folders {
		if inUse, isAwaited := isInUse[folder]; !isAwaited {
			_ = os.RemoveAll(folder)
		} else if !inUse {
			for _, path := range entriesLike(folder, convertedPrefix+"*") {
				_ = os.RemoveAll(path)
			}
		}
	}
}

// Discard removes the file if it was converted for one volume. After a failure, SweepSources tries again.
func (f File) Discard() {
	if f.isTemporary {
		_ = os.Remove(f.Path)
	}
}

// expectedChecksum returns the checksum that an image must have, if any. Only a volume's source can still have the URL
// of a list, which is read when the volume is filled and never again.
func (s *Store) expectedChecksum(ctx context.Context, image spec.Image) (want checksum, err error) {
	sum := image.Checksum
	switch {
	case sum == "":
		return checksum{}, nil
	case !spec.IsURL(sum) || !image.IsOfVolume():
	case s.refusal != nil:
		if sum = s.LastChecksum(sum, image.Location); sum == "" {
			return checksum{}, s.refusal
		}
	default:
		if sum, err = s.PublishedChecksum(ctx, sum, image.Location); err != nil {
			return checksum{}, err
		}
	}
	return parseChecksum(sum)
}

// checkAsPlanned fails if a volume's local source has other content than the plan found. The disks of a machine would
// otherwise come from different exports.
func checkAsPlanned(image spec.Image, file File) error {
	if image.IsOfVolume() && image.Digest != "" && file.Digest != image.Digest {
		return fmt.Errorf("it has changed since the plan was made; run %s in a folder that has it",
			advise.Command("apply"))
	}
	return nil
}

// checkUnlocked fails if VMware has left a lock beside a local disk, as it does while the machine runs.
func checkUnlocked(image spec.Image) error {
	if image.Format != "vmdk" {
		return nil
	}
	stem := strings.TrimSuffix(strings.TrimSuffix(image.Location, filepath.Ext(image.Location)), "-flat")
	for _, ending := range []string{".vmdk.lck", "-flat.vmdk.lck", ".vmx.lck"} {
		if _, err := os.Lstat(stem + ending); err == nil {
			return fmt.Errorf("%s says that its machine is running: shut that down, and copy the disk again if this "+
				"is a copy; if the machine was off, remove the lock", filepath.Base(stem+ending))
		}
	}
	return nil
}

// CheckSource reads the headers of a volume's local source, and fails if that can't fill the volume. It returns the
// bytes that its conversion takes at least.
func CheckSource(v *spec.Volume) (room int64, err error) {
	image := v.File()
	if err := cmp.Or(FindPlaceholder(image), checkUnlocked(image)); err != nil {
		return 0, errors.New(err.Error()) // It must not pass for a wrong format, which a simulation ignores.
	}
	need, err := InspectLocal(image)
	if err != nil {
		return 0, err
	}
	if a := LocalOrigin(image).Appliance; a != nil && len(a.Disks) > 0 {
		n, err := a.Find(v.Disk)
		if err != nil {
			return 0, err
		}
		need = a.Disks[n].Capacity
	}
	if need > int64(v.Size)*mib {
		return 0, fmt.Errorf("its disk needs size = %q, and the volume has %s",
			spec.MiB((need+mib-1)/mib).Written(), v.Size.Written())
	}
	path, err := dataPath(image)
	withFile(path, func(f *os.File, r *io.SectionReader) { room = sourceLayer(f, r.Size(), image).leastRoom(v.Disk) })
	return room, err
}

// leastRoom returns a cautious estimate of the bytes that the conversion of a disk writes: the part of its file that
// isn't zeros, judging by samples. A compressed disk takes more.
func (l layer) leastRoom(disk string) int64 {
	r := l.reader()
	if l.compression == "" && l.format == "qcow2" {
		return 0 // It is uploaded as it is.
	} else if l.compression == "" && l.isAppliance() {
		a, err := openAppliance(l)
		if err != nil {
			return 0
		}
		defer a.close()
		n, err := a.Find(disk)
		if err != nil {
			return 0
		}
		r = a.content(a.Disks[n])
	}
	const samples = 256
	full, sample := 0.0, make([]byte, blockBytes)
	// Evenly spaced samples would all hit the tables that even an empty file system has at round offsets.
	scatter, stride := rand.New(rand.NewPCG(0, 0)), r.Size()/samples
	for i := range int64(samples) {
		if n, _ := r.ReadAt(sample, stride*i+scatter.Int64N(stride+1)); bytes.Count(sample[:n], []byte{0}) < n {
			full++
		}
	}
	const deviations = 3
	doubt := deviations * math.Sqrt(full*(1-full/samples))
	return int64(max(0, full-doubt) / samples * float64(r.Size()))
}

// CheckRoomToConvert fails unless the store's file system has room for a conversion of that many bytes.
func (s *Store) CheckRoomToConvert(room int64) error {
	dir := cmp.Or(s.digestDir, s.dir)
	if free, err := s.freeSpace(dir); err == nil && room > 0 && free-keepFree < room {
		return fmt.Errorf("converting it takes at least %s in %s for a while, which has %s to spare: make room, or "+
			"convert it elsewhere with qemu-img, because a qcow2 file needs none",
			phrase.Bytes(room), dir, phrase.Bytes(max(0, free-keepFree)))
	}
	return nil
}

// fill is the filling of one volume.
type fill struct {
	life  context.Context
	bytes int64
}

type fillKey struct{}

// WithFill returns the context in which a volume of that many bytes is filled. The conversion of its source waits
// until the store has room for it beside those of other volumes, and keeps that room until end is called.
func WithFill(ctx context.Context, bytes int64) (_ context.Context, end context.CancelFunc) {
	ctx, end = context.WithCancel(ctx)
	return context.WithValue(ctx, fillKey{}, fill{ctx, bytes}), end
}

// timeToRead returns how long a conversion may take to read the disk of WithFill. Its zeros are no progress, because
// they aren't written.
func timeToRead(ctx context.Context) time.Duration {
	const slowest = 16 * mib // bytes per second
	f, _ := ctx.Value(fillKey{}).(fill)
	return time.Duration(f.bytes/slowest) * time.Second
}

// fillRoom is the room that the volumes which are being filled may take in a store.
type fillRoom struct {
	mu    sync.Mutex
	bytes int64
	freed chan struct{} // closed when bytes shrinks; nil while nobody waits
}

// awaitRoom takes the room of WithFill. A volume that is alone gets it in any case, because few disks are full.
func (s *Store) awaitRoom(ctx context.Context) error {
	f, ok := ctx.Value(fillKey{}).(fill)
	if !ok || s.tenant != "" { // A tenant's disk was converted before its operation began, within its quota.
		return nil
	}
	for {
		free, err := s.freeSpace(s.digestDir)
		if err != nil {
			return nil // The conversion can't check its room either, and fails if there is none.
		}
		freed := s.fills.take(f, free-2*keepFree)
		if freed == nil {
			return nil
		}
		select {
		case <-freed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// take adds a fill until its end and returns nil, or else a channel that is closed when another has ended.
func (r *fillRoom) take(f fill, free int64) <-chan struct{} {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.bytes > 0 && r.bytes+f.bytes > free {
		if r.freed == nil {
			r.freed = make(chan struct{})
		}
		return r.freed
	}
	r.bytes += f.bytes
	context.AfterFunc(f.life, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.bytes -= f.bytes
		if r.freed != nil {
			close(r.freed)
			r.freed = nil
		}
	})
	return nil
}
