// The header is the whole target. `LockstepLibrary` defines its functions in Swift.
#include "lockstep.h"
