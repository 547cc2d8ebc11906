#if !__has_include(<rocksdb/c.h>)
#error "LockstepStorage needs RocksDB. Install it with `apt-get install librocksdb-dev`."
#endif
#include <rocksdb/c.h>
