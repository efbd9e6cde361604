package reconcile_test

import (
	"context"
	"fmt"
	"io"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// dataCalls is a driver that lists the calls which carry or check the data of disks.
type dataCalls struct {
	hypervisor.Driver
	mu    sync.Mutex
	calls []*dataCall
}

// dataCall is one line of that list.
type dataCall struct {
	text    string
	relayed bool // A whole disk has passed through the controller. An image doesn't count as a disk.
}

func (d *dataCalls) Open(ctx context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	host, err := d.Driver.Open(ctx, target)
	if err != nil {
		return nil, err
	}
	return listingHost{host, target.Name, d}, nil
}

// take returns the list and begins a new one. No call may be running.
func (d *dataCalls) take() (calls []*dataCall) {
	d.mu.Lock()
	defer d.mu.Unlock()
	calls, d.calls = d.calls, nil
	return calls
}

// listingHost adds the calls of one host to dataCalls. A download is listed when it begins and every other call when it
// ends, so the two ends of a stream have a fixed order.
type listingHost struct {
	hypervisor.Host
	name string
	list *dataCalls
}

// add lists a call that reads the files from and writes the file to. Either may be empty.
func (h listingHost) add(method string, from []string, to string, err error) *dataCall {
	call := &dataCall{text: h.name + " " + method}
	if slices.ContainsFunc(from, holdsNoDisk) || holdsNoDisk(to) {
		return call
	}
	for _, file := range from {
		call.text += " " + describeListedFile(file)
	}
	if to != "" {
		call.text += " -> " + describeListedFile(to)
	}
	if err != nil {
		call.text += " (fails)"
	}
	h.list.mu.Lock()
	defer h.list.mu.Unlock()
	h.list.calls = append(h.list.calls, call)
	return call
}

func (h listingHost) CopyVolume(
	ctx context.Context, uuid string, c hypervisor.VolumeCopy, progress func(hypervisor.SendProgress),
) error {
	err := h.Host.CopyVolume(ctx, uuid, c, progress)
	name := "CopyVolume"
	if c.Bytes > 0 {
		name += " compared"
	}
	if c.From.Path != "" { // Otherwise the call only zeroes a new volume.
		h.add(name, append([]string{c.From.Path}, c.Below...), c.To.Path, err)
	}
	return err
}

func (h listingHost) CopyDisk(
	ctx context.Context, uuid, from, to string, bytesPerSecond int64, progress func(hypervisor.JobProgress),
) (bool, error) {
	quiesced, err := h.Host.CopyDisk(ctx, uuid, from, to, bytesPerSecond, progress)
	h.add("CopyDisk", []string{from}, to, err)
	return quiesced, err
}

func (h listingHost) SendVolume(
	ctx context.Context, uuid string, req hypervisor.SendRequest, progress func(hypervisor.SendProgress),
) error {
	err := h.Host.SendVolume(ctx, uuid, req, progress)
	from, to := path.Join(req.FromPool.Path, req.From), path.Join(req.ToPool.Path, req.To)
	h.add(strings.TrimSuffix("SendVolume to "+req.Dest.Name, " to "), []string{from}, to, err)
	return err
}

func (h listingHost) LoadCopies(
	ctx context.Context, uuid string, load hypervisor.LoadRequest, progress func(hypervisor.JobProgress),
) error {
	err := h.Host.LoadCopies(ctx, uuid, load, progress)
	h.add(fmt.Sprint("LoadCopies of ", len(load.Copies)), nil, load.To.Path, err).relayed = err == nil
	return err
}

func (h listingHost) ChecksumFile(
	ctx context.Context, uuid string, pool hypervisor.Pool, name string, limit int64, progress func(done, total int64),
) (hypervisor.FileSum, error) {
	sum, err := h.Host.ChecksumFile(ctx, uuid, pool, name, limit, progress)
	h.add("ChecksumFile", []string{path.Join(pool.Path, name)}, "", err)
	return sum, err
}

func (h listingHost) UploadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	err := h.Host.UploadVolume(ctx, pool, name, r, size, progress)
	h.add("UploadVolume", nil, path.Join(pool.Path, name), err).relayed = err == nil && !isCachedImage(name)
	return err
}

func (h listingHost) UploadCompared(
	ctx context.Context, pool hypervisor.Pool, name string, r io.Reader, size int64, progress func(int64),
) error {
	err := h.Host.UploadCompared(ctx, pool, name, r, size, progress)
	h.add("UploadCompared", nil, path.Join(pool.Path, name), err).relayed = err == nil && !isCachedImage(name)
	return err
}

func (h listingHost) DownloadVolume(
	ctx context.Context, pool hypervisor.Pool, name string, w io.Writer, progress func(int64),
) error {
	call := h.add("DownloadVolume", []string{path.Join(pool.Path, name)}, "", nil)
	v, _ := h.GetVolume(ctx, pool, name) // The download reports a missing file.
	taken := &countingWriter{Writer: w}
	err := h.Host.DownloadVolume(ctx, pool, name, taken, progress)
	if err != nil && taken.bytes < v.FileBytes {
		call.text += " (only its beginning)"
	} else {
		call.relayed = !isCachedImage(name)
	}
	return err
}

type countingWriter struct {
	io.Writer
	bytes int64
}

func (w *countingWriter) Write(p []byte) (int, error) {
	n, err := w.Writer.Write(p)
	w.bytes += int64(n)
	return n, err
}

func isCachedImage(name string) bool { return strings.HasPrefix(name, "np-image-") }

// holdsNoDisk reports whether a file is a label, a marker, a manifest, a probe or a config drive.
func holdsNoDisk(file string) bool {
	return smallFile.MatchString(file) || disk.RoleOf(path.Base(file)) == hypervisor.DiskConfig
}

var smallFile = regexp.MustCompile(`\.(label|ok|json|json\.age)$|-probe-`)

// describeListedFile returns the kind of a file's pool and the file's role, such as "dir/root.qcow2".
func describeListedFile(file string) string {
	pool := path.Dir(file)
	if hypervisor.IsSubfolder(path.Base(pool)) {
		pool = path.Dir(pool)
	}
	for name, p := range routePools {
		if p.Path == pool {
			pool = name
		}
	}
	return pool + "/" + shortenFileNames(path.Base(file))
}

// shortenFileNames reduces the names of novaplan's files in a text to their roles, which are the same in every run.
func shortenFileNames(text string) string {
	text = strings.ReplaceAll(text, state.DefaultPool, "dir")
	for _, rule := range fileNameRules {
		text = rule.pattern.ReplaceAllString(text, rule.short)
	}
	return text
}

var fileNameRules = []struct {
	pattern *regexp.Regexp
	short   string
}{
	{regexp.MustCompile(`np-[\w.-]*\.layer`), "temporary"},
	{regexp.MustCompile(`np-image-[\w-]+`), "image"},
	{regexp.MustCompile(`np-backup-[\w-]+`), "backup"},
	{regexp.MustCompile(`np-[0-9a-f-]{36}-([a-z]+)[\w-]*`), "$1"},
	{regexp.MustCompile(`np-[a-z2-7]{10}-\d+-`), "copy-of-"},
}
