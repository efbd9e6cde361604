package disk

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// A label is a small file beside an image or a volume, which says what that is. Its name has a tag that follows from
// what it says, so that is never changed: a new label is made, then the old one deleted.

const (
	labelSuffix = ".label"
	labelFormat = "novaplan label 1 sha256:"
	tagDigits   = 10
	// unfinished is the tag of a label that only says that another one is being written.
	unfinished = "unfinished"
	// maxLabel is more than any label has. An instance's user data is in it.
	maxLabel = 4 << 20
)

// LabelName returns the name of an image's label that says what key stands for.
func LabelName(image string, key []byte) string {
	return labelName(image, fmt.Sprintf("%x", sha256.Sum256(key))[:tagDigits])
}

// Bare returns a name without its extension.
func Bare(name string) string { return strings.TrimSuffix(name, path.Ext(name)) }

func labelName(image, tag string) string {
	return Bare(image) + "." + tag + labelSuffix
}

// Labelled returns the name of the image that a file is a label of, without its extension.
func Labelled(name string) (image string, ok bool) {
	base, ok := strings.CutSuffix(name, labelSuffix)
	if !ok || len(base) < tagDigits+2 || base[len(base)-tagDigits-1] != '.' {
		return "", false
	}
	return base[:len(base)-tagDigits-1], true
}

// ReadLabel returns what a label says. One that is damaged or of another format is ErrImage.
func ReadLabel(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, name string) ([]byte, error) {
	v, err := host.GetVolume(ctx, pool, name)
	if err != nil {
		return nil, err
	}
	if v.FileBytes > maxLabel {
		return nil, fmt.Errorf("%w: label %s has %d bytes", ErrImage, name, v.FileBytes)
	}
	var content bytes.Buffer
	if err := host.DownloadVolume(ctx, pool, name, &content, nil); err != nil {
		return nil, err
	}
	first, text, _ := bytes.Cut(content.Bytes(), []byte("\n"))
	if string(first) != fmt.Sprintf("%s%x", labelFormat, sha256.Sum256(text)) {
		return nil, fmt.Errorf("%w: label %s is damaged, or of another version of novaplan", ErrImage, name)
	}
	return text, nil
}

// WriteLabel makes a label of an image in a pool, and deletes what was said of that before. Until it is whole there is
// another one beside it, and whoever finds several writes anew. Texts for one name have one length.
func WriteLabel(
	ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, image, name string, text []byte,
) error {
	others, err := labelsOf(ctx, host, pool, image)
	if err != nil {
		return err
	}
	has := slices.Contains(others, name)
	others = slices.DeleteFunc(others, func(other string) bool { return other == name })
	if has && len(others) == 0 {
		return nil
	}
	if len(others) == 0 {
		begun := labelName(image, unfinished)
		if err := makeRaw(ctx, host, pool, begun, sector); err != nil {
			return err
		}
		others = []string{begun}
	}
	content := append(fmt.Appendf(nil, "%s%x\n", labelFormat, sha256.Sum256(text)), text...)
	if err := makeRaw(ctx, host, pool, name, int64(len(content))); err != nil {
		return err
	}
	if err := host.UploadVolume(ctx, pool, name, bytes.NewReader(content), int64(len(content)), nil); err != nil {
		return err
	}
	return drop(ctx, host, pool, others)
}

// makeRaw makes a raw file unless it is there.
func makeRaw(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, name string, size int64) error {
	_, err := host.CreateVolume(ctx, pool, hypervisor.VolumeSpec{Name: name, Format: "raw", Bytes: size})
	if errors.Is(err, hypervisor.ErrExists) {
		return nil
	}
	return err
}

// DropLabels deletes what is said of images in a pool, before they are deleted or anything can write to them.
func DropLabels(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, images ...string) error {
	labels, err := labelsOf(ctx, host, pool, images...)
	if err != nil {
		return err
	}
	if err := drop(ctx, host, pool, labels); err != nil || len(labels) == 0 {
		return err
	}
	if labels, err = labelsOf(ctx, host, pool, images...); err == nil && len(labels) > 0 {
		err = fmt.Errorf("label %s is still there after its deletion", labels[0])
	}
	return err
}

func drop(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, names []string) error {
	for _, name := range names {
		if err := host.DeleteVolume(ctx, pool, name); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
			return err
		}
	}
	return nil
}

// labelsOf lists the labels of images in a pool.
func labelsOf(ctx context.Context, host hypervisor.Host, pool hypervisor.Pool, images ...string) ([]string, error) {
	volumes, err := host.ListVolumes(ctx, pool)
	if err != nil {
		return nil, err
	}
	var labels []string
	for i := range volumes {
		image, ok := Labelled(volumes[i].Name)
		if ok && slices.ContainsFunc(images, func(name string) bool { return Bare(name) == image }) {
			labels = append(labels, volumes[i].Name)
		}
	}
	return labels, nil
}

// MayBeLabelled reports whether a file has the name of a snapshot, a volume or a shelved instance's disk. Disks that
// were moved have such names too.
func MayBeLabelled(name string) bool { return IsSnapshot(name) || movedName.MatchString(name) }

var movedName = regexp.MustCompile(`^np-[0-9a-f-]{36}-(volume|[a-z]+-g\d+-[a-z2-7]+)\.qcow2$`)
