// The feedback for the whole class, named for a site's bulk upload.

package class

import (
	"cmp"
	"os"

	"tinykv/labs/internal/handin"
	"tinykv/labs/internal/overlay"
)

// writeUpload packs the feedback of the students in the download, and nothing else.
func (c *class) writeUpload() error {
	files := overlay.Files{}
	for _, s := range c.students {
		text, err := os.ReadFile(c.path(s, feedbackFile))
		name := cmp.Or(s.upload, s.dir+".txt")
		if err == nil && isZip(name) { // Canvas offers the feedback under the name of the submitted file
			text, err = handin.Zip(overlay.Files{feedbackFile: text})
		}
		if err != nil {
			return err
		}
		files[name] = text
	}
	packed, err := handin.Zip(files)
	if err != nil {
		return err
	}
	return c.write(uploadFile, packed)
}
