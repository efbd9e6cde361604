package disk

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A label is a small file that describes the image or volume next to it. Its name includes a tag derived from its
// content, so a label is never modified: a new one is written and the old one is then deleted.

const (
	labelSuffix = ".label"
	labelFormat = "novaplan label 1 sha256:"
	tagDigits   = 10
	// unfinishedTag is the tag of a placeholder that exists while a file's first label is being written.
	unfinishedTag = "unfinished"
	// maxLabelBytes bounds the size of a label, which may include an instance's user data.
	maxLabelBytes = 4 << 20
)

// LabelName returns the name of an image's label. key identifies the label's content and determines the tag.
func LabelName(image string, key []byte) string {
	return labelName(image, fmt.Sprintf("%x", sha256.Sum256(key))[:tagDigits])
}

// TrimExtension returns a name without its extension, and that of an instant snapshot without its volume's.
func TrimExtension(name string) string {
	name = strings.TrimPrefix(name, HolderOf(name)+"@")
	return strings.TrimSuffix(name, path.Ext(name))
}

// StemOf returns how the names of a file's labels and seals begin. They all begin with "np-", also for a found file.
func StemOf(name string) string {
	if stem := TrimExtension(name); strings.HasPrefix(stem, "np-") {
		return stem
	}
	return fmt.Sprintf("np-found-%.8x", sha256.Sum256([]byte(name)))
}

func labelName(image, tag string) string {
	return StemOf(image) + "." + tag + labelSuffix
}

// ImageOfLabel returns the StemOf the image that a label belongs to. ok is false if name isn't a label's.
func ImageOfLabel(name string) (image string, ok bool) {
	base, ok := strings.CutSuffix(name, labelSuffix)
	if !ok || len(base) < tagDigits+2 || base[len(base)-tagDigits-1] != '.' {
		return "", false
	}
	return base[:len(base)-tagDigits-1], true
}

// ReadLabel returns a label's text. It returns ErrImage if the label is damaged or has an unknown format.
func ReadLabel(ctx context.Context, host hypervisor.Storage, pool hypervisor.Pool, name string) ([]byte, error) {
	v, err := host.GetVolume(ctx, pool, name)
	if err != nil {
		return nil, err
	}
	if v.FileBytes > maxLabelBytes && TraitsOf(pool).Files {
		return nil, fmt.Errorf("%w: label %s has %d bytes", ErrImage, name, v.FileBytes)
	}
	var content labelWriter
	if err := host.DownloadVolume(ctx, pool, name, &content, nil); err != nil {
		return nil, err
	}
	first, text, _ := bytes.Cut(content.text, []byte("\n"))
	if string(first) != fmt.Sprintf("%s%x", labelFormat, sha256.Sum256(text)) {
		return nil, fmt.Errorf("%w: label %s is damaged, or of another version of novaplan", ErrImage, name)
	}
	return text, nil
}

// labelWriter keeps what precedes the first zero byte, up to maxLabelBytes.
type labelWriter struct {
	text  []byte
	ended bool
}

// Write implements io.Writer.
func (w *labelWriter) Write(p []byte) (int, error) {
	if !w.ended {
		text, _, ended := bytes.Cut(p[:min(len(p), maxLabelBytes-len(w.text))], []byte{0})
		w.text, w.ended = append(w.text, text...), ended
	}
	return len(p), nil
}

// WriteLabel writes a label for an image and deletes its other labels. A second label always exists until the new one
// is complete, so finding several means that the write must be repeated. All texts written under one name must have the
// same length.
func WriteLabel(
	ctx context.Context, host Host, pool hypervisor.Pool, image, name string, text []byte,
) error {
	others, err := listLabels(ctx, host, pool, image)
	if err != nil {
		return err
	}
	has := slices.Contains(others, name)
	others = slices.DeleteFunc(others, func(other string) bool { return other == name })
	if has && len(others) == 0 {
		return nil
	}
	if len(others) == 0 {
		begun := labelName(image, unfinishedTag)
		if err := ensureRawVolume(ctx, host, pool, begun, sector); err != nil {
			return err
		}
		others = []string{begun}
	}
	content := append(fmt.Appendf(nil, "%s%x\n", labelFormat, sha256.Sum256(text)), text...)
	if !TraitsOf(pool).Files { // The volume may be longer, so zeros end the text.
		content = append(content, make([]byte, sector-len(content)%sector)...)
	}
	if err := ensureRawVolume(ctx, host, pool, name, int64(len(content))); err != nil {
		return err
	}
	if err := host.UploadVolume(ctx, pool, name, bytes.NewReader(content), int64(len(content)), nil); err != nil {
		return err
	}
	_, err = retireLabels(ctx, host, pool, others)
	return err
}

// ensureRawVolume creates a raw volume unless it exists.
func ensureRawVolume(
	ctx context.Context, host hypervisor.Storage, pool hypervisor.Pool, name string, size int64,
) error {
	_, err := host.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
	if errors.Is(err, hypervisor.ErrExists) {
		return nil
	}
	return err
}

// DropLabels deletes the labels of the given images. Call it before the images are deleted or become writable.
func DropLabels(ctx context.Context, host Host, pool hypervisor.Pool, images ...string) error {
	labels, err := listLabels(ctx, host, pool, images...)
	if err != nil {
		return err
	}
	if kept, err := retireLabels(ctx, host, pool, labels); err != nil || kept || len(labels) == 0 {
		return err
	}
	if labels, err = listLabels(ctx, host, pool, images...); err == nil && len(labels) > 0 {
		err = fmt.Errorf("label %s is still there after its deletion", labels[0])
	}
	return err
}

// retireLabels deletes labels, and reports whether any is kept, as Ceph does if somebody has taken a snapshot of it. Such
// a label is overwritten, so that no takeover believes it. A placeholder keeps WriteLabel from taking it for complete.
func retireLabels(ctx context.Context, host Host, pool hypervisor.Pool, names []string) (bool, error) {
	placeholders := map[string]bool{}
	for _, name := range slices.Sorted(slices.Values(names)) { // A placeholder comes after the labels of its image.
		if placeholders[name] {
			continue
		}
		err := Delete(ctx, host, pool, name)
		if errors.Is(err, ErrInUse) {
			image, _ := ImageOfLabel(name)
			placeholder := image + "." + unfinishedTag + labelSuffix
			placeholders[placeholder] = true
			if err = ensureRawVolume(ctx, host, pool, placeholder, sector); err == nil && name != placeholder {
				err = host.UploadVolume(ctx, pool, name, strings.NewReader(strings.Repeat("\n", sector)), sector, nil)
			}
		}
		if err != nil {
			return false, err
		}
	}
	return len(placeholders) > 0, nil
}

// deleteVolumes deletes temporary volumes, except those that the storage keeps for a snapshot.
func deleteVolumes(ctx context.Context, host Host, pool hypervisor.Pool, names []string) error {
	for _, name := range names {
		if err := Delete(ctx, host, pool, name); err != nil && !errors.Is(err, ErrInUse) {
			return err
		}
	}
	return nil
}

// listLabels lists the labels of images in a pool.
func listLabels(
	ctx context.Context, host hypervisor.Storage, pool hypervisor.Pool, images ...string,
) ([]string, error) {
	volumes, err := host.SelectVolumes(ctx, pool, hypervisor.NamesOnly)
	if err != nil {
		return nil, err
	}
	var labels []string
	for i := range volumes {
		image, ok := ImageOfLabel(volumes[i].Name)
		if ok && slices.ContainsFunc(images, func(name string) bool { return StemOf(name) == image }) {
			labels = append(labels, volumes[i].Name)
		}
	}
	return labels, nil
}

// MayBeLabelled reports whether a file has the name of a snapshot, a volume or a shelved instance's disk. Disks that
// were moved have such names too.
func MayBeLabelled(name string) bool {
	return IsSnapshot(name) || RoleOf(name) == "snapshot" || HolderOf(name) != name || IsOverlayName(name) ||
		movedName().MatchString(name) && RoleOf(name) != hypervisor.DiskConfig
}

var movedName = lazy.Regexp(`^np-[0-9a-f-]{36}-(volume|[a-z]+-g\d+-[a-z2-7]+)\.(qcow2|img)$`)
