kvfs_module(kvfs_api DEPS kvfs_model)
