package backuptest

import "felix.dev/felix/internal/copy/mirror"

// Mirror implements the commands of `felix mirror`.
type Mirror = mirror.Mirror
