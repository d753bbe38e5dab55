package backuptest

import "felix.dev/felix/cmd/felix/internal/mirror"

// Mirror implements the commands of `felix mirror`.
type Mirror = mirror.Mirror
